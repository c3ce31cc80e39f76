//go:build hosts

package hosts_test

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/test/internal/clocktest"
	"github.com/supervisord/supervisord/test/internal/hosts"
)

// clock is the file on each host that controls its daemon's clock.
const clock clocktest.Clock = "/run/clock"

// startWithClocks is like start, but the daemons' clocks can be changed with
// setClock.
func startWithClocks(t *testing.T) *scene {
	t.Helper()
	s := boot(t, 3)
	const link = "-s -w -X main.version=v0.0.1"
	flags, err := clocktest.Flags(s.dir, link)
	if errors.Is(err, errors.ErrUnsupported) {
		testenv.Inapplicable(t, err.Error())
	}
	s.must(err)
	s.onAll(func(ctx context.Context, h *hosts.Host) error {
		return h.Write(ctx, "/etc/systemd/system/supervisord.service.d/clock.conf", "[Service]\nEnvironment="+clock.Env()+"\n")
	})
	s.install(flags...)
	return s
}

// setClock returns the command that sets the clock offset of a host's daemon.
func setClock(ahead time.Duration) string {
	return fmt.Sprintf("echo %s > %s", clocktest.Text(ahead), clock)
}

// TestClocks makes the clocks of the leader and of another host jump while
// requests are served.
func TestClocks(t *testing.T) {
	testenv.Full(t)
	s := startWithClocks(t)
	form(s)
	leader := s.leader()
	st, err := leader.Status(t.Context())
	s.must(err)
	for _, ahead := range []time.Duration{time.Hour, -time.Hour, 365 * 24 * time.Hour} {
		for _, h := range []*hosts.Host{leader, s.without(leader)[0]} {
			ok := t.Run(fmt.Sprintf("by %s on %s", ahead, h.Name), func(t *testing.T) {
				jump := fault{begin: setClock(ahead), lasts: 12 * time.Second, end: setClock(0), keeps: true, during: reportsWrongClock}
				jump.inject(&scene{T: t, Fleet: s.Fleet, dir: s.dir}, h)
			})
			if !ok {
				t.Fatal("the remaining steps depend on the step that failed")
			}
		}
	}
	if got := s.countEvents(state.EventTimeCorrected); got != 0 {
		t.Errorf("the cluster has followed %d of them", got)
	}
	t.Run("most of them for long", func(t *testing.T) { follow(&scene{T: t, Fleet: s.Fleet, dir: s.dir}) })
	now, err := leader.Status(t.Context())
	s.must(err)
	// A busy machine may have caused an election.
	t.Logf("the leader was elected in term %d, and now it is term %d", st.Raft.Term, now.Raft.Term)
	if lost := regexp.MustCompile(`no contact for [0-9]+h`).FindString(s.exec(leader, "supervisord", "events", "--json")); lost != "" {
		t.Errorf("a host was called lost: %s", lost)
	}
}

// countEvents returns the number of events of the given kind.
func (s *scene) countEvents(kind state.EventKind) int {
	s.Helper()
	return strings.Count(s.exec(s.Hosts[0], "supervisord", "events", "--json"), `"`+string(kind)+`"`)
}

// follow sets two of the three clocks an hour ahead and waits until the cluster
// follows them.
func follow(s *scene) {
	for _, h := range s.Hosts[1:] {
		s.exec(h, "sh", "-c", setClock(time.Hour))
	}
	time.Sleep(4 * time.Minute)
	end := s.load()
	s.eventually("the cluster follows", 15*time.Minute, func() string {
		if s.countEvents(state.EventTimeCorrected) == 0 {
			return "it does not"
		}
		return ""
	})
	s.eventually("the third clock is told of", time.Minute, func() string {
		st, err := s.Hosts[1].Status(s.Context())
		if err != nil || time.Until(st.At) < 50*time.Minute {
			return fmt.Sprintf("it is %s, %v", st.At, err)
		}
		for _, one := range st.Hosts {
			if off := one.ClockAhead < 0; off != (one.Name == s.Hosts[0].Name) {
				return fmt.Sprintf("the clock of %s is %g s ahead", one.Name, one.ClockAhead)
			}
		}
		return ""
	})
	time.Sleep(15 * time.Second) // longer than the host contact timeout
	s.eventually("all is well", time.Minute, s.healthy(s.Hosts...))
	s.lossless(end(), s.Hosts...)
}

// reportsWrongClock checks that h, and no other host, is reported as having a wrong clock.
func reportsWrongClock(s *scene, h *hosts.Host) {
	s.eventually("its clock is told of", time.Minute, func() string {
		st, err := s.without(h)[0].Status(s.Context())
		if err != nil {
			return err.Error()
		}
		for _, one := range st.Hosts {
			if off := one.ClockAhead != 0; off != (one.Name == h.Name) {
				return fmt.Sprintf("the clock of %s is %g s ahead", one.Name, one.ClockAhead)
			}
		}
		return ""
	})
}
