package e2e_test

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/demo/rig"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/supervisor/api"
	"github.com/supervisord/supervisord/test/internal/sleeptest"
)

var sleepCycles = flag.Int("sleep.cycles", 8, "how many times the sites fall asleep and wake in total")

// startSleepingSites returns once the sites are asleep. Those with "parked" in their name are parked.
func startSleepingSites(t testing.TB, services ...string) *site {
	t.Helper()
	binary, image := build(t)
	s, file := newSite(t, binary, "1s"), "services:\n"
	for _, name := range services {
		file += sleeptest.Service(name, image, strings.Contains(name, "parked"))
	}
	if err := s.WriteCompose(file); err != nil {
		t.Fatal(err)
	}
	if err := s.Start(s.ctx); err != nil {
		t.Fatal(err)
	}
	for _, name := range services {
		if err := (sleeptest.Site{Address: s.Public, Service: name}).AwaitSleep(s.ctx); err != nil {
			t.Fatal(err)
		}
	}
	return s
}

func TestSleepLosesNoRequests(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	var services []string
	for n := range min(4, 1+*sleepCycles/50) {
		services = append(services, fmt.Sprint("nap-parked", n), fmt.Sprint("nap-removed", n))
	}
	s := startSleepingSites(t, services...)
	generation := func() string {
		target, err := os.Readlink(filepath.Join(s.Dir, "nginx", "supervisord.d", "current"))
		if err != nil {
			t.Fatal(err)
		}
		return target
	}
	before := generation()
	sleeptest.Cycles(t, *sleepCycles, []string{s.Public}, services)
	if after := generation(); after != before {
		t.Errorf("nginx was reloaded from %s to %s", before, after)
	}

	// An idle WebSocket keeps its site awake while another site falls asleep.
	open, other := sleeptest.Site{Address: s.Public, Service: services[0]}, sleeptest.Site{Address: s.Public, Service: services[1]}
	if err := open.AwaitSleep(s.ctx); err != nil {
		t.Fatal(err)
	}
	err := open.WebSocket(s.ctx, func() {
		if err := errors.Join(other.Get(s.ctx), other.AwaitSleep(s.ctx)); err != nil || open.Asleep(s.ctx) {
			t.Errorf("only the site without a WebSocket should be asleep: %v", err)
		}
	})
	if err != nil {
		t.Error(err)
	}
}

// BenchmarkWake measures the first response of a sleeping site whose instance is parked, and of one that
// has no container. For comparison, it creates and starts a container with Docker alone.
// Run it with -benchtime 15x.
func BenchmarkWake(b *testing.B) {
	s := startSleepingSites(b, "wake-parked", "wake-removed")
	bare := startBare(s)
	network, err := rig.Docker(s.ctx, "inspect", "--format", "{{.HostConfig.NetworkMode}}", s.awaitRest()[0].Container)
	if err != nil {
		b.Fatal(err)
	}
	took := map[string][]time.Duration{}
	for b.Loop() {
		time.Sleep(rand.N(300 * time.Millisecond))
		for _, name := range []string{"wake-parked", "wake-removed"} {
			began := time.Now()
			if err := (sleeptest.Site{Address: s.Public, Service: name}).Get(s.ctx); err != nil {
				b.Fatal(err)
			}
			took[name] = append(took[name], time.Since(began))
		}
		took["engine"] = append(took["engine"], bare.coldStart(b, strings.TrimSpace(network)))
		s.awaitRest()
	}
	for name, all := range took {
		quantiles(b, name, all)
	}
}

// awaitRest waits until only parked instances are left, and returns them.
func (s *site) awaitRest() (all []api.Instance) {
	s.t.Helper()
	s.eventually("wait for the instances to be parked or removed", func() string {
		if all = s.instances(); slices.ContainsFunc(all, func(i api.Instance) bool { return i.Phase != state.Parked }) {
			return fmt.Sprintf("%+v", all)
		}
		return ""
	})
	return all
}

// coldStart measures the time from creating another container with Docker until it responds.
func (b *bare) coldStart(t testing.TB, network string) time.Duration {
	t.Helper()
	name, s := "cold-"+b.number[:12], b.site
	post := func(path, body string) {
		resp, err := b.engine.Post("http://engine/containers/"+path, "application/json", strings.NewReader(body))
		if err != nil {
			t.Fatal(err)
		}
		if err := resp.Body.Close(); err != nil || resp.StatusCode >= http.StatusMultipleChoices {
			t.Fatalf("%s: %s, %v", path, resp.Status, err)
		}
	}
	began := time.Now()
	post("create?name="+name, fmt.Sprintf(`{"Image": %q, "Hostname": %q, "Env": ["WORK_MS=0"], "ExposedPorts": {"4000/tcp": {}},
		"HostConfig": {"NetworkMode": %q, "PortBindings": {"4000/tcp": [{"HostIp": %q, "HostPort": "4999"}]}}}`,
		built.image, name, network, s.address))
	defer func() {
		if _, err := rig.Docker(context.WithoutCancel(s.ctx), "rm", "-f", name); err != nil {
			t.Error(err)
		}
	}()
	post(name+"/start", "")
	at, err := firstAnswer(s.ctx, s.address+":4999", name)
	if err != nil {
		t.Fatal(err)
	}
	return at.Sub(began)
}
