//go:build hosts

package hosts_test

import (
	"context"
	"flag"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/test/internal/sleeptest"
)

var sleepCycles = flag.Int("sleep.cycles", 18, "how many times the sites fall asleep and wake in total")

// TestSleepAcrossHosts wakes sites through the nginx of every host, and while the leader fails.
func TestSleepAcrossHosts(t *testing.T) {
	testenv.Release(t)
	s := bootWith(t, 3, false)
	s.install()
	services := []string{"parked1", "parked2", "parked3", "parked4", "removed1", "removed2"}
	compose := "services:\n" + strings.Replace(sleeptest.Service("slow", image, false), "{WORK_MS", "{START_DELAY: 3s, WORK_MS", 1)
	for _, name := range services {
		compose += sleeptest.Service(name, image, strings.HasPrefix(name, "parked"))
	}
	s.must(s.Hosts[0].Write(s.Context(), "/etc/supervisord/docker-compose.prod.yml", compose))
	join := strings.Fields(s.exec(s.Hosts[0], "supervisord", "init", "--token-hosts", "2"))
	for _, h := range s.Hosts[1:] {
		s.exec(h, join...)
	}
	s.eventually("three voters", 3*time.Minute, s.voters(3))
	t.Cleanup(func() {
		// With cgroup v1, a host cannot be killed while it has a paused container.
		const resume = "systemctl stop supervisord; docker ps -q --filter status=paused | xargs -r docker unpause"
		ctx, cancel := context.WithTimeout(context.Background(), 3*time.Minute)
		defer cancel()
		for _, h := range s.Hosts {
			if _, err := h.Exec(ctx, "sh", "-ec", resume); err != nil {
				t.Error(err)
			}
		}
	})
	var addresses []string
	for _, h := range s.Hosts {
		addresses = append(addresses, h.IP+":80")
		for _, name := range services {
			s.must(sleeptest.Site{Address: h.IP + ":80", Service: name}.AwaitSleep(s.Context()))
		}
	}
	sleeptest.Cycles(t, *sleepCycles, addresses, services)

	// The parked instance stays on its host, so two of these WebSockets cross hosts.
	for _, address := range addresses {
		site := sleeptest.Site{Address: address, Service: services[0]}
		s.must(site.AwaitSleep(s.Context()))
		s.must(site.WebSocket(s.Context(), func() {
			if time.Sleep(4 * time.Second); site.Asleep(s.Context()) {
				t.Errorf("the site fell asleep despite a WebSocket through %s", address)
			}
		}))
	}
	killLeaderDuringWake(s)
}

// killLeaderDuringWake kills the leader while one site starts, and requests another site during the election.
func killLeaderDuringWake(s *scene) {
	leader := s.leader()
	address := s.without(leader)[0].IP + ":80"
	starting, asleep := sleeptest.Site{Address: address, Service: "slow"}, sleeptest.Site{Address: address, Service: "removed1"}
	s.must(starting.AwaitSleep(s.Context()))
	s.must(asleep.AwaitSleep(s.Context()))
	held := make(chan error, 1)
	go func() { held <- starting.Upload(s.Context()) }()
	time.Sleep(500 * time.Millisecond)
	s.must(leader.KillDaemon(s.Context()))
	killed := time.Now()
	s.must(asleep.Upload(s.Context()))
	s.Logf("a wake during the election took %s", time.Since(killed).Round(time.Millisecond))
	s.must(<-held)
	s.must(starting.AwaitSleep(s.Context()))
}
