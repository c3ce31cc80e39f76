package e2e_test

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/demo"
	"github.com/supervisord/supervisord/internal/demo/rig"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

const four = `    deploy: {replicas: 4, resources: {limits: {cpus: "0.2", memory: 64M}}, update_config: {monitor: 1s, parallelism: 2}}
`

// from sends n requests to nginx on new connections and counts the responses by
// container.
func (s *site) from(n int) map[string]int {
	s.t.Helper()
	client := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	got := map[string]int{}
	for range n {
		req, err := http.NewRequestWithContext(s.ctx, http.MethodGet, "http://"+s.Public+"/?ms=0", nil)
		if err != nil {
			s.t.Fatal(err)
		}
		resp, err := client.Do(req)
		if err != nil {
			s.t.Fatal(err)
		}
		got[resp.Header.Get("X-Instance")]++
		if err := resp.Body.Close(); err != nil {
			s.t.Fatal(err)
		}
	}
	return got
}

// Try a healthy canary and a failing one under load.
func TestCanaryPromotionAndFailure(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	s := startNamed(t, "tried", four)
	s.ready(4)
	s.event(state.EventReleaseHealthy, "revision 1")
	_, image := build(t)
	_, end := s.lightLoad(demo.LoadOptions{Open: true, Rate: 60, Fresh: 0.5})

	s.deploys(s.file(image, `WORK_MS: "3"`, four), 0, "the canary receives 20% of the requests", "--canary", "20%")
	all := s.ready(5)
	theirs := 0
	const asked = 500
	got := s.from(asked)
	for _, i := range all {
		if i.Role == state.RoleCanary {
			theirs += got[i.Container[:12]]
		}
	}
	// The background load skews the rotation slightly.
	if share := float64(theirs) / asked; share < .16 || share > .24 {
		t.Errorf("the canary answers %.3f of the requests, want 0.2: %v", share, got)
	}
	s.promotes()
	s.serves(4, "WORK_MS=3")

	// Abort a canary manually.
	s.deploys(s.file(image, `WORK_MS: "7"`, four), 0, "the canary receives", "--canary", "10%")
	if out, code := s.command("", "abort"); code != 0 || !strings.Contains(out, "revision 2 remains active") {
		t.Errorf("abort ended with %d: %s", code, out)
	}
	s.serves(4, "WORK_MS=3")
	// This canary never serves.
	s.deploys(s.file(image, `WORK_MS: "many"`, four), 1, "the canary has failed: tried-", "--canary", "10%")
	s.serves(4, "WORK_MS=3")
	lossless(t, end())

	// This canary passes its health check but fails half of the client
	// requests.
	_, end = s.lightLoad(demo.LoadOptions{Open: true, Rate: 60, Fresh: 0.5})
	begin := time.Now()
	s.deploys(s.file(image, `WORK_MS: "3", FAIL: "0.5"`, four), 0, "the canary receives", "--canary", "20%")
	// The evidence is the error rate or the avoidance, whichever comes first. Both name the service.
	s.event(state.EventCanaryFailed, "no longer receives requests: tried: ")
	t.Logf("a canary with errors is taken out %s after it was deployed", time.Since(begin).Round(100*time.Millisecond))
	s.serves(4, "WORK_MS=3")
	r := end()
	t.Logf("%d of %d requests went wrong", r.NonOK[500], r.Requests)
	if bad := r.NonOK[500]; bad == 0 || float64(bad) > .2*float64(r.Requests) {
		t.Errorf("%d of %d requests went wrong, half of a fifth were to for a while", bad, r.Requests)
	}
}

// promotes checks that a canary can be promoted after it has been evaluated,
// and not before. On a slow machine it may have been evaluated already.
func (s *site) promotes() {
	s.t.Helper()
	out, code := s.command("", "promote")
	if code != 0 {
		if !strings.Contains(out, "has not been evaluated") {
			s.t.Errorf("promoted at once: %d: %s", code, out)
		}
		s.eventually("wait for a verdict", func() string {
			k, err := s.Client.Canary(s.ctx)
			if err != nil || k.Judged {
				return errString(err)
			}
			if k.State != state.CanaryServing {
				s.t.Fatalf("the canary has ended: %s", k.Why)
			}
			return fmt.Sprint(k.Verdicts)
		})
		verdict, _ := s.command("", "canary")
		s.t.Logf("canary:\n%s", verdict)
		out, code = s.command("", "promote")
	}
	if code != 0 || !strings.Contains(out, "is healthy") {
		s.t.Fatalf("promote ended with %d: %s", code, out)
	}
}

func errString(err error) string {
	if err == nil {
		return ""
	}
	return err.Error()
}

// The instance keeps passing its health check.
func TestAnInstanceThatFailsOnlyForClientsIsReplaced(t *testing.T) {
	testenv.Full(t)
	t.Parallel()
	s := startNamed(t, "erring", four)
	before := s.ready(4)
	var from atomic.Uint32 // eight clients
	dial := func(ctx context.Context, network, address string) (net.Conn, error) {
		d := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, byte(2+from.Add(1)%8))}}
		return d.DialContext(ctx, network, address)
	}
	_, end := s.lightLoad(demo.LoadOptions{Open: true, Rate: 60, Fresh: 0.5, Dial: dial})
	post(t, s, before[0].Address, "/admin/fail?share=1&status=502")
	s.event(state.EventInstanceDraining, "has not recovered")
	for _, i := range s.ready(4) {
		if i.ID == before[0].ID {
			t.Error("it is still there")
		}
	}
	r := end()
	t.Logf("%d of %d requests failed", r.NonOK[502], r.Requests)
}

// TestNewLimitsNeedNoNewContainers changes limits under load.
func TestNewLimitsNeedNoNewContainers(t *testing.T) {
	testenv.Full(t)
	t.Parallel()
	s := startNamed(t, "resized", four)
	before := s.ready(4)
	_, image := build(t)
	_, end := s.lightLoad(demo.LoadOptions{Open: true, Rate: 40, Fresh: 0.5})
	s.deploys(s.file(image, `WORK_MS: "5"`, strings.Replace(four, `cpus: "0.2", memory: 64M`, `cpus: "0.3", memory: 96M`, 1)), 0, "revision 2 is healthy")
	for n, i := range s.ready(4) {
		got, err := rig.Docker(s.ctx, "inspect", "-f", "{{.HostConfig.NanoCpus}} {{.HostConfig.Memory}}", i.Name)
		if i.Container != before[n].Container || err != nil || got != "300000000 100663296" {
			t.Errorf("%s has %s (%v), and was replaced: %v", i.Name, got, err, i.Container != before[n].Container)
		}
	}
	lossless(t, end())
}

// Inspect nginx's configuration while one instance is warm and the other is
// not.
func TestSlowStartOfNewInstance(t *testing.T) {
	testenv.Full(t)
	t.Parallel()
	keys := `    deploy: {replicas: 1, resources: {limits: {cpus: "0.2", memory: 64M}}}
`
	s := startNamed(t, "warming", keys)
	s.ready(1)
	_, image := build(t)
	file := strings.Replace(s.file(image, `WORK_MS: "5"`, keys), "      port: 4000\n", "      port: 4000\n      slow_start: 20s\n      balance: round_robin\n", 1)
	s.deploys(file, 0, "")
	old := s.ready(1)[0]
	_, end := s.lightLoad(demo.LoadOptions{Open: true, Rate: 20, Fresh: 0.5})
	time.Sleep(20 * time.Second) // wait until it is warm
	if out, code := s.command("", "scale", s.name, "2"); code != 0 {
		t.Fatal(out)
	}
	s.ready(2)
	s.eventually("wait until both are routed", func() string {
		if got := s.from(10); len(got) != 2 {
			return fmt.Sprint(got)
		}
		return ""
	})
	got := s.from(40)
	if theirs := got[old.Container[:12]]; theirs < 24 {
		t.Errorf("the warm one answers %d of 40: %v", theirs, got)
	}
	s.eventually("wait until they share evenly", func() string {
		if got := s.from(40); got[old.Container[:12]] < 24 {
			return ""
		}
		time.Sleep(time.Second)
		return fmt.Sprint(got)
	})
	lossless(t, end())
}
