//go:build hosts

package hosts_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/supervisord/supervisord/internal/base/wait"
	"github.com/supervisord/supervisord/internal/decide/problems"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/supervisor/api"
	"github.com/supervisord/supervisord/test/internal/hosts"
)

var (
	digits   = regexp.MustCompile(`[\d.]+`)
	busyText = regexp.MustCompile(`a \w+ of \w+ is in progress`)
)

// complaint returns what a status reports as wrong, apart from the load of this machine.
func complaint(st api.Status) error {
	for _, p := range st.Problems {
		load := []problems.Key{problems.HostCPU, problems.HostMemory, problems.HostDisk, problems.HostNeeded}
		if !slices.Contains(load, p.Key) && p.Severity != state.SeverityInfo {
			return fmt.Errorf("%s: %s", p.Key, p.Summary)
		}
	}
	for _, one := range st.Services {
		if one.Name != "migrate" && one.State != api.ServiceHealthy {
			return fmt.Errorf("%s is %s: %s", one.Name, one.State, one.StateReason)
		}
	}
	if !st.Connected {
		return errors.New("the host is not connected")
	}
	return nil
}

// settle waits until every host reports that all is well, and clients can write through it.
func (s *yearStep) settle() {
	s.Helper()
	start := time.Now()
	s.until("settle", func(ctx context.Context) error {
		for _, h := range s.Hosts {
			if err := s.reportsWell(ctx, h); err != nil {
				return fmt.Errorf("%s: %w", h.Name, err)
			}
			for _, l := range s.ledgers {
				if err := l.works(h, start); err != nil {
					return err
				}
			}
		}
		return nil
	})
}

func (s *yearStep) reportsWell(ctx context.Context, h *hosts.Host) error {
	st, err := s.daemons[h].Status(ctx)
	if err != nil {
		return err
	}
	for _, one := range st.Hosts {
		if one.State != "ready" || (one.Role != api.RoleLeader && one.Role != api.RoleVoter) {
			return fmt.Errorf("%s is %s and %s", one.Name, one.State, one.Role)
		}
	}
	if err := complaint(st); err != nil {
		return err
	}
	all, err := getDatabases(s.daemons[h], ctx)
	switch {
	case err != nil:
		return err
	case len(all.Standbys) != 1 || len(all.Continuous) != 1:
		return errors.New("no standby or no continuous backup is listed")
	case all.Standbys[0].State != "synchronous":
		return fmt.Errorf("the standby is %s %s", all.Standbys[0].State, all.Standbys[0].Error)
	}
	if b := all.Continuous[0]; !b.Streaming || b.Problem != "" || len(b.Windows) == 0 || time.Since(b.Windows[len(b.Windows)-1].To) > 2*time.Minute {
		return fmt.Errorf("the archive has streaming %v, problem %q and %d windows", b.Streaming, b.Problem, len(b.Windows))
	}
	return nil
}

// works returns nil if the last write through a host was sent after start and acknowledged.
func (l *ledger) works(h *hosts.Host, start time.Time) error {
	for _, w := range slices.Backward(l.since(start)) {
		if w.host == h.Name && w.failure != nil {
			return fmt.Errorf("%s through %s: %w", l.service, h.Name, w.failure)
		} else if w.host == h.Name && w.acknowledged() {
			return nil
		}
	}
	return errors.New("a write is in progress")
}

// read returns a service's process and IDs, after the writes that were sent before a time have ended.
func (s *yearStep) read(l *ledger, after time.Time) (process string, found map[int]bool) {
	s.Helper()
	tries := -1
	s.until("read "+l.service, func(ctx context.Context) error {
		tries++
		wait.Until(s, "the earlier writes end", wait.True(func() bool {
			return !slices.ContainsFunc(l.since(after.Add(-time.Minute)), func(w ledgerWrite) bool { return w.sent.Before(after) && w.ended.IsZero() })
		}))
		text, err := l.request(ctx, http.MethodGet, s.Hosts[tries%len(s.Hosts)].IP, "", 30*time.Second)
		if err == nil {
			process, text, _ = strings.Cut(text, "\n")
			found, err = parseIDs(text)
		}
		return err
	})
	return process, found
}

// longestOutage is how long even an announced stop may last.
const longestOutage = 5 * time.Minute

// checkStores checks that each service has its writes, and that it has neither restarted nor
// failed a request unless the step announced that.
func (s *yearStep) checkStores() {
	s.Helper()
	for _, l := range s.ledgers {
		start := time.Now()
		process, found := s.read(l, start)
		if err := l.judge(found, start, time.Now(), time.Time{}); err != nil {
			s.Errorf("DATA: %v", err)
		}
		announced := slices.Contains(s.stops, l.service)
		if process != l.process && !announced {
			s.Errorf("UNANNOUNCED: %s has restarted: its process was %s and is %s", l.service, l.process, process)
		}
		l.process = process
		var failures []string
		var pause time.Duration
		last := s.start
		for _, w := range l.since(s.start) {
			if w.acknowledged() && w.ended.After(last) {
				pause, last = max(pause, w.ended.Sub(last)), w.ended
			} else if w.failure != nil {
				failures = append(failures, fmt.Sprintf("%s through %s (%v)", clockTime(w.sent), w.host, w.failure))
			}
		}
		unannounced := len(failures) > 0 && !announced && !slices.Contains(s.stops, "app")
		switch {
		case (unannounced || pause > longestOutage) && s.stalls() >= harmfulStall:
			s.note("INCONCLUSIVE: %s failed %d writes, and this machine stalled for %s", l.service, len(failures), s.stalls())
		case unannounced:
			s.Errorf("UNANNOUNCED: %s failed %s", l.service, abridge(failures))
		case pause > longestOutage:
			s.Errorf("OUTAGE: %s acknowledged nothing for %s", l.service, pause.Round(time.Second))
		case len(failures) > 0 || pause > 5*time.Second:
			s.note("%s acknowledged nothing for %s, and failed %d writes", l.service, pause.Round(time.Second), len(failures))
		}
	}
}

// checkEvents checks that the application, which has no process to compare, stayed up.
func (s *yearStep) checkEvents() {
	s.Helper()
	all := yearQuery(s, func(c *api.Client, ctx context.Context) (api.Events, error) { return c.LatestEvents(ctx, 500) })
	for _, e := range all.Events {
		if e.At.After(s.start) && e.Kind == state.EventInstanceFailed && e.Service == "app" && !slices.Contains(s.stops, "app") {
			s.Errorf("UNANNOUNCED: %s", e.Message)
		}
	}
}

// checkStatus compares the settled status with the servers, and reports what compareStatus has found.
func (s *yearStep) checkStatus() {
	s.Helper()
	const settings = "SHOW max_connections"
	s.until("the servers are as the status reports", func(ctx context.Context) error {
		primary, standby, _ := s.pair()
		for h, want := range map[*hosts.Host]string{primary: "f|1", standby: "t|0"} {
			got, err := psql(ctx, h, "db", "shop", "SELECT pg_is_in_recovery(), count(*) FROM pg_stat_replication WHERE sync_state = 'sync'", settings)
			if want = fmt.Sprintf("%s\n%d", want, s.project.connections); err != nil || got != want {
				return fmt.Errorf("%s has %q, want %q: %v", h.Name, got, want, err)
			}
		}
		return nil
	})
	for _, text := range s.disagreements() {
		s.Errorf("STATUS: %s", text)
	}
}

// statusWatch collects the disagreements between the status and the clients.
type statusWatch struct {
	mu    sync.Mutex
	found []string
}

func (y *year) disagreements() (found []string) {
	y.watch.mu.Lock()
	defer y.watch.mu.Unlock()
	found, y.watch.found = y.watch.found, nil
	return found
}

// compareStatus records each minute in which a host reports nothing wrong although no write
// through it succeeds, or reports a service as down although all writes succeed.
func (y *year) compareStatus(ctx context.Context, h *hosts.Host) {
	const tolerated = time.Minute
	type claim struct {
		l     *ledger
		works bool
	}
	since := map[claim]time.Time{}
	for ; ctx.Err() == nil; time.Sleep(5 * time.Second) {
		within, cancel := context.WithTimeout(ctx, 10*time.Second)
		st, err := y.daemons[h].Status(within)
		cancel()
		for _, l := range y.ledgers {
			down := slices.ContainsFunc(st.Services, func(one api.Service) bool { return one.Name == l.service && one.State == api.ServiceDown })
			for c, claimed := range map[claim]bool{{l, true}: err == nil && complaint(st) == nil, {l, false}: down} {
				if !claimed || since[c].IsZero() {
					since[c] = time.Now()
				}
				confirms := func(w ledgerWrite) bool { return w.host == h.Name && !w.ended.IsZero() && w.acknowledged() == c.works }
				if time.Since(since[c]) > tolerated && !slices.ContainsFunc(l.since(time.Now().Add(-tolerated)), confirms) {
					y.watch.mu.Lock()
					y.watch.found = append(y.watch.found, fmt.Sprintf("for a minute until %s, %s reported that %s works: %v, and its clients saw the opposite",
						clockTime(time.Now()), h.Name, l.service, c.works))
					y.watch.mu.Unlock()
					since[c] = time.Now()
				}
			}
		}
	}
}

// randomMoment returns a moment in the advertised windows. Half of the moments are in the most
// recent minutes, which the last steps have affected.
func (s *yearStep) randomMoment(recent bool) time.Time {
	s.Helper()
	windows := yearQuery(s, getDatabases).Continuous[0].Windows
	from, to := windows[0].From, windows[len(windows)-1].To
	if limit := to.Add(-2 * time.Minute); (recent || s.rand.IntN(2) == 0) && limit.After(from) {
		from = limit
	}
	for range 1000 {
		at := from.Add(time.Duration(s.rand.Float64() * float64(to.Sub(from)))).Truncate(time.Microsecond)
		if slices.ContainsFunc(windows, func(w state.Window) bool { return !at.Before(w.From) && !at.After(w.To) }) &&
			!slices.ContainsFunc(s.dropping, func(p [2]time.Time) bool { return at.After(p[0]) && at.Before(p[1]) }) {
			return at
		}
	}
	return to
}

// restoreRandomMoment starts to restore a random moment to the copy. awaitCopy has the result.
func (s *yearStep) restoreRandomMoment() {
	s.Helper()
	at, home, ctx := s.randomMoment(false), s.home("copy"), s.root.Context()
	s.note("restoring %s to the copy; the windows are %s", clockTime(at), describeWindows(yearQuery(s, getDatabases).Continuous[0].Windows))
	result, db := make(chan error, 1), s.db
	s.copied = result
	s.workers.Go(func() {
		out, err := attempt(ctx, home, "backup", "restore", "db", "--at", at.UTC().Format(time.RFC3339Nano), "--to", "service:copy", "--yes")
		if err == nil {
			out, err = psql(ctx, home, "copy", "shop", "SELECT id FROM sales")
		}
		var found map[int]bool
		if err == nil {
			found, err = parseIDs(out)
		}
		if err == nil {
			err = db.judge(found, at, at, time.Time{})
		}
		const tidy = `ls /var/lib/docker/volumes | grep _copy_before_ | xargs -r docker volume rm`
		_, kept := home.Exec(ctx, "sh", "-c", tidy)
		result <- errors.Join(err, kept)
	})
}

func describeWindows(all []state.Window) (text string) {
	for _, w := range all {
		text += fmt.Sprintf("[%s %s]", w.From.UTC().Format(time.TimeOnly), w.To.UTC().Format(time.TimeOnly))
	}
	return text
}

func (s *yearStep) awaitCopy() {
	s.Helper()
	if s.copied == nil {
		return
	}
	err := <-s.copied
	if s.copied = nil; err != nil {
		s.Errorf("MOMENT: %v", err)
	}
	s.note("the restore to the copy has ended")
}
