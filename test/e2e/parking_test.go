package e2e_test

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/demo"
	"github.com/supervisord/supervisord/internal/demo/rig"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/supervisor/api"
)

const parking = `    deploy: {replicas: 1, resources: {limits: {cpus: "0.5", memory: 64M}}}
    x-autoscale: {min: 1, max: 4, park: 30m, unpark: {http: /}}`

// scale holds the count and waits for the given numbers of ready and parked
// instances.
func (s *site) scale(ready, parked int) (last []api.Instance) {
	s.t.Helper()
	if _, err := s.Client.Scale(s.ctx, s.name, &ready); err != nil {
		s.t.Fatal(err)
	}
	s.eventually(fmt.Sprintf("wait for %d ready and %d parked", ready, parked), func() string {
		if p := s.service().Phases; p != (api.Phases{Ready: ready, Parked: parked}) {
			return fmt.Sprintf("%+v", p)
		}
		return ""
	})
	for _, i := range s.instances() {
		if i.Phase == state.Parked {
			last = append(last, i)
		}
	}
	return last
}

// lateResumptions counts the parked instances that did not resume in time.
func (s *site) lateResumptions() (late int) {
	for _, e := range s.eventsAbout(s.name, state.EventInstanceFailed) {
		timedOut := strings.Contains(e.Reason, context.DeadlineExceeded.Error()) || strings.Contains(e.Reason, "no response in time")
		if timedOut && strings.Contains(e.Reason, "could not resume") {
			late++
		}
	}
	return late
}

func TestParkedInstancesServeAgainAndLoseNothing(t *testing.T) {
	testenv.Full(t)
	t.Parallel()
	s := startNamed(t, "parked", parking)
	s.ready(1)
	_, end := s.lightLoad(demo.LoadOptions{Open: true, Rate: 40, Fresh: 0.5, Methods: []demo.Method{{Name: "GET", Weight: 3}, {Name: "POST", Weight: 1}}})
	s.scale(3, 0)
	containers := map[string]bool{}
	for _, i := range s.instances() {
		containers[i.Container] = true
	}
	// Three rounds must resume every container. A round is repeated only if the machine stalled
	// beyond the timeout for resuming, after which an instance is replaced by design.
	for clean, replaced := 0, 0; clean < 3; {
		parked := s.scale(1, 2)
		for _, i := range parked {
			out, err := rig.Docker(s.ctx, "inspect", "--format", "{{.State.Paused}}", i.Container)
			if err != nil || strings.TrimSpace(out) != "true" {
				t.Errorf("%s is parked, and paused is %q: %v", i.Name, out, err)
			}
		}
		s.scale(3, 0)
		before := replaced
		for _, i := range s.instances() {
			if !containers[i.Container] {
				replaced++
			}
			containers[i.Container] = true
		}
		if replaced == before {
			clean++
		} else if late := s.lateResumptions(); replaced > late || late > 2 {
			t.Fatalf("%d instances were replaced, and %d resumptions timed out", replaced, late)
		}
	}
	lossless(t, end())
	// A new definition also replaces parked instances.
	s.scale(2, 1)
	s.write(built.image, strings.ReplaceAll(parking, `"0.5"`, `"0.4"`)+"\n    stop_grace_period: 9s")
	s.eventually("wait for the new definition", func() string {
		for _, i := range s.instances() {
			if containers[i.Container] {
				return i.Name + " is of the old one"
			}
		}
		return ""
	})
}

// firstAnswer returns when a container first responds at an address.
func firstAnswer(ctx context.Context, address, container string) (time.Time, error) {
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true}, Timeout: 2 * time.Second}
	for {
		req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+address+"/", nil)
		if err != nil {
			return time.Time{}, err
		}
		resp, err := client.Do(req)
		if err == nil {
			at, name := time.Now(), resp.Header.Get("X-Instance")
			if err := resp.Body.Close(); err != nil {
				return time.Time{}, err
			}
			if name != "" && strings.HasPrefix(container, name) {
				return at, nil
			}
		}
		if ctx.Err() != nil {
			return time.Time{}, ctx.Err()
		}
	}
}

// bare is a container run directly by Docker.
type bare struct {
	site            *site
	engine          http.Client
	address, number string
}

func startBare(s *site) *bare {
	s.t.Helper()
	number, err := rig.Docker(s.ctx, "run", "-d", "-e", "WORK_MS=5", "-p", "127.0.0.1::4000", built.image)
	if err != nil {
		s.t.Fatal(err)
	}
	b := &bare{site: s, number: strings.TrimSpace(number)}
	s.t.Cleanup(func() {
		if _, err := rig.Docker(context.WithoutCancel(s.ctx), "rm", "-f", b.number); err != nil {
			s.t.Error(err)
		}
	})
	port, err := rig.Docker(s.ctx, "port", b.number, "4000")
	if err != nil {
		s.t.Fatal(err)
	}
	b.address = strings.TrimSpace(port)
	b.engine.Transport = &http.Transport{DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return (&net.Dialer{}).DialContext(ctx, "unix", testenv.DockerSocket())
	}}
	return b
}

// unpause measures the time from unpausing a container with Docker until it
// responds.
func (b *bare) unpause(t testing.TB) time.Duration {
	t.Helper()
	if _, err := rig.Docker(b.site.ctx, "pause", b.number); err != nil {
		t.Fatal(err)
	}
	began := time.Now()
	resp, err := b.engine.Post("http://engine/containers/"+b.number+"/unpause", "", nil)
	if err != nil {
		t.Fatal(err)
	}
	if err := resp.Body.Close(); err != nil || resp.StatusCode != http.StatusNoContent {
		t.Fatalf("unpause: %s, %v", resp.Status, err)
	}
	at, err := firstAnswer(b.site.ctx, b.address, b.number)
	if err != nil {
		t.Fatal(err)
	}
	return at.Sub(began)
}

// BenchmarkUnpark measures the time from the decision until a parked instance
// responds through nginx. For comparison, it measures unpausing a container
// with Docker alone.
func BenchmarkUnpark(b *testing.B) {
	const runs = 20
	var decided, ready, engine []time.Duration
	for b.Loop() {
		s := plain(b, parking)
		s.ready(1)
		s.scale(2, 0)
		bare := startBare(s)
		for range runs {
			parked := s.scale(1, 1)[0]
			engine = append(engine, bare.unpause(b))
			two := 2
			before, err := s.Client.EventsAfter(s.ctx, 0, 1)
			if err != nil {
				b.Fatal(err)
			}
			answered := make(chan time.Time, 1)
			go func() {
				at, err := firstAnswer(s.ctx, s.Public, parked.Container)
				if err != nil {
					b.Error(err)
				}
				answered <- at
			}()
			if _, err := s.Client.Scale(s.ctx, "backend", &two); err != nil {
				b.Fatal(err)
			}
			at := <-answered
			all, err := s.Client.EventsAfter(s.ctx, before.LastEvent, 100)
			if err != nil {
				b.Fatal(err)
			}
			for _, e := range all.Events {
				switch e.Kind {
				case state.EventHeld:
					decided = append(decided, at.Sub(e.At))
				case state.EventInstanceReady:
					ready = append(ready, at.Sub(e.At))
				}
			}
		}
		s.close()
	}
	quantiles(b, "decision-to-serving", decided)
	quantiles(b, "ready-to-serving", ready)
	quantiles(b, "engine-to-serving", engine)
}
