package e2e_test

import (
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/demo"
	"github.com/supervisord/supervisord/internal/ingress/certs/certstest"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/test/internal/clocktest"
)

// shifted guards the one-time build of the daemon binary with an adjustable
// clock.
var shifted struct {
	sync.Once
	err error
}

// buildWithClock builds the daemon binary with an adjustable clock.
func buildWithClock(t testing.TB) (binary string) {
	t.Helper()
	binary = built.binary + "-misled"
	shifted.Do(func() {
		flags, err := clocktest.Flags(filepath.Dir(binary), "")
		if err != nil {
			shifted.err = err
			return
		}
		args := append(append(append([]string{"build"}, testenv.BuildFlags()...), flags...), "-o", binary, "github.com/supervisord/supervisord/cmd/supervisord")
		if out, err := exec.CommandContext(t.Context(), "go", args...).CombinedOutput(); err != nil {
			shifted.err = fmt.Errorf("build the daemon: %w: %s", err, out)
		}
	})
	if errors.Is(shifted.err, errors.ErrUnsupported) {
		testenv.Inapplicable(t, shifted.err.Error())
	}
	if shifted.err != nil {
		t.Fatal(shifted.err)
	}
	return binary
}

// adjustableClock makes a site's daemon run with a clock that the test can change.
func (s *site) adjustableClock() (ahead func(time.Duration)) {
	clock := clocktest.Clock(filepath.Join(s.Dir, "clock"))
	s.Binary, s.Env = buildWithClock(s.t), append(s.Env, clock.Env())
	return func(d time.Duration) {
		s.t.Helper()
		if err := clock.Set(d); err != nil {
			s.t.Fatal(err)
		}
	}
}

// redis starts an external Redis server and writes its password to a file.
func (s *site) redis(password string) (address string) {
	t := s.t
	t.Helper()
	if err := os.WriteFile(password, []byte("secret\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	address = certstest.FreeAddress(t)
	_, port, err := net.SplitHostPort(address)
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command("redis-server", "--port", port, "--bind", "127.0.0.1", "--requirepass", "secret", "--save", "", "--dir", t.TempDir())
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	})
	return address
}

// The clock of the only host jumps while requests are served, and is a year
// ahead when the daemon starts.
func TestAClockThatJumpsHarmsNothing(t *testing.T) {
	testenv.Release(t)
	t.Parallel()
	box := &inbox{got: map[string][]string{}}
	_, image := build(t)
	s := newSite(t, built.binary, "1s")
	ahead := s.adjustableClock()
	file := s.file(image, `WORK_MS: "5"`, fixed(2)) + strings.NewReplacer("HOOKS", box.webhooks(t), "REDIS", s.redis(filepath.Join(s.Dir, "redis")), "DIR", s.Dir).Replace(`x-supervisor:
  alerts: {clock_skew: {for: 1s}}
  databases:
    - name: outage-redis
      engine: redis
      address: "REDIS"
      backup: {host: nobody, credentials_file: DIR/redis, schedule: "0 3 * * *", to: [DIR/backups]}
  notify: {receivers: {hook: {type: webhook, url: "HOOKS/hook", events: [problems]}}}
`)
	if err := s.WriteCompose(file); err != nil {
		t.Fatal(err)
	}
	// Simulate events that an earlier run recorded five days ago.
	old := filepath.Join(s.Dir, "state", "history", "events", fmt.Sprint(time.Now().AddDate(0, 0, -5).Truncate(24*time.Hour).Unix()))
	if err := errors.Join(os.MkdirAll(filepath.Dir(old), 0o700), os.WriteFile(old, nil, 0o600)); err != nil {
		t.Fatal(err)
	}
	if err := s.Start(s.ctx); err != nil {
		t.Fatal(err)
	}
	before := s.ready(2)
	_, end := s.lightLoad(demo.LoadOptions{Open: true, Rate: 40, Fresh: 0.5})

	ahead(time.Hour)
	skew, overdue := []string{"clock_skew host demo"}, []string{"backup_overdue backups of outage-redis"}
	s.awaitRaised(skew)
	if out, _ := s.command("", "status"); !strings.Contains(out, "the clock of demo is 1h0m0s ahead of the cluster's time") {
		t.Errorf("status says:\n%s", out)
	}
	ahead(-time.Hour)
	s.event(state.EventProblemRaised, "the clock of demo")

	// No other host can correct the time.
	if err := s.Stop(); err != nil {
		t.Fatal(err)
	}
	ahead(365 * 24 * time.Hour)
	if err := s.Start(s.ctx); err != nil {
		t.Fatal(err)
	}
	s.awaitRaised(overdue)
	if err := s.WriteCompose(strings.Replace(file, "host: nobody, ", "", 1)); err != nil {
		t.Fatal(err)
	}
	s.clears(box, append(skew, overdue...))
	lossless(t, end())
	after := s.ready(2)
	for n := range after {
		if after[n].ID != before[n].ID {
			t.Errorf("%s has taken the place of %s", after[n].ID, before[n].ID)
		}
	}
	if _, err := os.Stat(old); err != nil {
		t.Errorf("invariant: the history is lost: %v", err)
	}
}
