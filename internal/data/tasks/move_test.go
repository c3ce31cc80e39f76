package tasks

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/supervisord/supervisord/internal/base/wait"
	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/state"
)

// shared is the state that all hosts in a test share.
type shared struct {
	mu      sync.Mutex
	c       state.Cluster
	changed chan struct{}
}

func (s *shared) Current() (state.Cluster, <-chan struct{}) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.c, s.changed
}

func (s *shared) Now() time.Time { return time.Now() }
func (s *shared) Settled() bool  { return true }

func (s *shared) Propose(_ context.Context, cmds ...state.Command) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	var errs []error
	s.c, errs = state.Apply(s.c, s.c.Index+1, state.Proposal{At: time.Now(), Commands: cmds})
	close(s.changed)
	s.changed = make(chan struct{})
	return errors.Join(errs...)
}

// until waits until the state satisfies so.
func (s *shared) until(t *testing.T, so func(state.Cluster) bool) state.Cluster {
	t.Helper()
	var c state.Cluster
	wait.Until(t, "the state", func(ctx context.Context) error {
		var changed <-chan struct{}
		if c, changed = s.Current(); so(c) {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
		}
		return fmt.Errorf("its tasks are %+v", slices.Collect(c.Tasks.Values()))
	}, wait.Every(0))
	return c
}

// disk is a service's data on one host. A full disk accepts no data.
type disk struct {
	Data
	mu   sync.Mutex
	text string
	full bool
}

func (d *disk) Prepare(context.Context, string, state.Spec, string) (string, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.text != "" {
		return "volume db", nil
	}
	return "", nil
}

func (d *disk) Sum(context.Context, string, state.Spec, string) ([]byte, error) {
	return []byte("have " + d.has()), nil
}

func (d *disk) Save(_ context.Context, _ string, _ state.Spec, _ string, have []byte, to io.Writer) error {
	text := d.has()
	if string(have) == "have "+text {
		text = "the same"
	}
	_, err := io.WriteString(to, text)
	return err
}

func (d *disk) Load(_ context.Context, _ string, _ state.Spec, _ string, from io.Reader) error {
	text, err := io.ReadAll(from)
	d.mu.Lock()
	defer d.mu.Unlock()
	if string(text) != "the same" {
		d.text = string(text)
	}
	if d.full {
		return errors.New("no space left")
	}
	return err
}

func (d *disk) Clear(context.Context, state.Spec, string) ([]string, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.text = ""
	return nil, nil
}

func (d *disk) has() string {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.text
}

// source is the host that has the data, as seen from the target host.
type source struct {
	Peers
	Sender
	// cuts is the number of times that the connection breaks before a copy
	// succeeds. cut is called at each break and may stop the other daemon.
	cuts int
	cut  func()
	// ahead counts the copies made while the service was running.
	ahead int
}

func (s *source) Data(ctx context.Context, _ string, o exchange.DataOrder, to io.Writer) error {
	if !o.Ahead && s.cuts > 0 {
		s.cuts--
		_, _ = io.WriteString(to, "half")
		s.cut()
		return errors.New("cut off")
	}
	if o.Ahead {
		s.ahead++
	}
	return s.Send(ctx, "b", o, to)
}

func (s *source) BackupFile(ctx context.Context, _ string, o exchange.BackupFileOrder, to io.Writer) error {
	return s.SendBackupFile(ctx, "b", o, to)
}

func (*source) Tasks(context.Context, string) ([]exchange.TaskProgress, error) { return nil, nil }

type noScratches struct{ Containers }

func (noScratches) Scratches(context.Context) (map[string]string, error) { return nil, nil }

// databaseOnA returns a cluster of hosts a and b with a database on a.
func databaseOnA(t *testing.T) *shared {
	t.Helper()
	s := &shared{c: state.New(), changed: make(chan struct{})}
	for _, cmd := range []state.Command{
		state.CreateCluster{ID: "c"}, state.RegisterHost{Name: "a", Server: "a", Peer: "a:1", Format: 3}, state.RegisterHost{Name: "b", Server: "b", Peer: "b:1", Format: 3},
		state.SetSpec{Spec: state.Spec{Hash: "1", Services: map[string]state.Service{"db": {Name: "db", Hash: "1", Stateful: true, Replicas: 1}}}},
		state.Place{Service: "db", Slot: 1, Host: "a", Revision: "1"},
	} {
		if err := s.Propose(t.Context(), cmd); err != nil {
			t.Fatal(err)
		}
	}
	return s
}

func TestDataMoveIsAllOrNothing(t *testing.T) {
	for _, tc := range []struct {
		name   string
		target *disk
		cuts   int
		killed bool
		// failed is the reason why the move fails. has is the target's data
		// afterward.
		failed, has string
		stopped     bool
	}{
		{name: "moved", target: &disk{}, has: "rows", stopped: true},
		{name: "cut off once", target: &disk{}, cuts: 1, has: "rows", stopped: true},
		{name: "the daemon is killed during the move", target: &disk{}, cuts: 1, killed: true, has: "rows", stopped: true},
		{name: "a full disk", target: &disk{full: true}, failed: "no space left"},
		{name: "other data is there", target: &disk{text: "old"}, failed: "already has data in volume db", has: "old"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			s := databaseOnA(t)
			must := func(cmds ...state.Command) {
				t.Helper()
				if err := s.Propose(t.Context(), cmds...); err != nil {
					t.Fatal(err)
				}
			}
			must(state.BeginTask{Kind: state.TaskMove, Service: "db", Host: "b"})

			o := Options{Host: "a", Cluster: s, Containers: noScratches{}, Data: &disk{text: "rows"}, Notes: t.TempDir(), Log: slog.New(slog.DiscardHandler)}
			from := &source{Sender: Sender{NewRunner(o)}, cuts: tc.cuts}
			o.Host, o.Data, o.Notes, o.Peers = "b", tc.target, t.TempDir(), from
			ctx, cancel := context.WithCancel(t.Context())
			from.cut = func() {
				if tc.killed {
					cancel()
				}
			}
			var daemon sync.WaitGroup
			run := func(ctx context.Context) { daemon.Go(func() { _ = NewRunner(o).Run(ctx) }) }
			run(ctx)
			ended := func(c state.Cluster) bool { return c.Tasks.Len() == 0 }
			c := s.until(t, func(c state.Cluster) bool { _, vacant := state.Vacated(c, "db"); return vacant || ended(c) })
			if ended(c) == tc.stopped {
				t.Fatalf("the service stops: %v, want %v", !ended(c), tc.stopped)
			}
			if tc.stopped {
				id, _, _ := c.Instances.First()
				must(state.Drain{ID: id}, state.Gone{ID: id})
			}
			if tc.killed {
				daemon.Wait()
				ctx, cancel = context.WithCancel(t.Context())
				run(ctx)
			}
			c = s.until(t, ended)
			if tc.stopped && from.ahead == 0 {
				t.Error("it was not copied before the service stopped")
			}
			// The partial data is removed at the next poll.
			wait.Until(t, "the target has only complete data", wait.True(func() bool { return tc.target.has() == tc.has }))
			cancel()
			daemon.Wait()
			home, _ := c.Homes.Get("db")
			var result state.TaskResult
			for result = range c.TaskResults.Values() {
			}
			if (home.Host == "b") != (tc.failed == "") || !strings.Contains(result.Error, tc.failed) {
				t.Errorf("the data is on %s: %q, want %q", home.Host, result.Error, tc.failed)
			}
		})
	}
}

// behind is a host that applies its own commands later than the leader does.
type behind struct{ *shared }

func (b behind) Propose(ctx context.Context, cmds ...state.Command) error {
	time.AfterFunc(time.Second, func() { _ = b.shared.Propose(ctx, cmds...) })
	return nil
}

func TestBeginTaskReturnsCommittedTask(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		orders := Orders{Runner: NewRunner(Options{Host: "a", Cluster: behind{databaseOnA(t)}})}
		task, err := orders.BeginTask(t.Context(), exchange.TaskOrder{Kind: state.TaskMove, Service: "db", To: "b"})
		if err != nil || task.Host != "b" || task.ID == "" {
			t.Errorf("the task is %+v, %v", task, err)
		}
	})
}

func TestCopiesAheadEndWhenAnotherWouldNotHelp(t *testing.T) {
	const s, mb = time.Second, 1 << 20
	for name, tc := range map[string]struct {
		passes []pass
		want   bool
	}{
		"little data":               {[]pass{{s, 10 * mb}}, true},
		"much data":                 {[]pass{{100 * s, 5000 * mb}}, false},
		"only compared":             {[]pass{{100 * s, 5000 * mb}, {30 * s, 2 * mb}}, true},
		"many changes":              {[]pass{{100 * s, 5000 * mb}, {40 * s, 500 * mb}}, false},
		"as many changes as before": {[]pass{{100 * s, 5000 * mb}, {40 * s, 500 * mb}, {39 * s, 450 * mb}}, true},
		"resumed, and busy":         {[]pass{{30 * s, 2 * mb}, {20 * s, 2 * mb}}, false},
	} {
		if got := caughtUp(tc.passes); got != tc.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}
