package supervisor

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"log/slog"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/supervisord/supervisord/backup"
	"github.com/supervisord/supervisord/backup/dump/dbtest"
	"github.com/supervisord/supervisord/backup/sink"
	"github.com/supervisord/supervisord/internal/base/wait"
	"github.com/supervisord/supervisord/internal/data/tasks"
	"github.com/supervisord/supervisord/internal/node"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

var soakLeaders = flag.Int("soak.leaders", 4, "how many leaders end during scheduled backups")

// shop is a real external database and its backup directory.
type shop struct {
	t    *testing.T
	db   *dbtest.DB
	rows int64
	to   string
	spec state.Spec
	// armed counts the due times that have been set.
	armed uint64
	// marks is a directory of marker files. "running" exists while pg_dump
	// runs, "begun" has a line for each run, and "overlaps" has a line for each
	// run that overlapped another.
	marks string
	// deaf prevents hosts from reporting task results. unheard counts their
	// attempts.
	deaf    atomic.Bool
	unheard atomic.Int64
}

// newShop returns a shop with no backup scheduled within a day. Tests trigger
// backups with arm.
func newShop(t *testing.T, rows int64) *shop {
	t.Helper()
	s := &shop{t: t, db: dbtest.Postgres(t), rows: rows, to: t.TempDir(), marks: sharedDir(t)}
	s.db.Must(fmt.Sprintf("CREATE TABLE sales AS SELECT n AS id, repeat(md5(n::text), 8) || md5(random()::text) AS what FROM generate_series(1, %d) n;", rows), "psql", "-d", "shop")
	credentials := filepath.Join(t.TempDir(), "pgpass")
	if err := os.WriteFile(credentials, []byte("*:*:*:"+s.db.User+":"+dbtest.Password+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	s.spec = state.Spec{Hash: "1", Project: "shop", Databases: []state.Database{{
		Name: "shop", Engine: "postgres", Address: s.db.Address,
		Backup: &state.Backup{Engine: "postgres", Database: "shop", Schedule: "@every 24h", To: []string{s.to}, Keep: backup.Retention{Last: 4}},
		Login:  state.Login{User: s.db.User, Credentials: credentials},
	}}}
	// Use shell redirections, because an external program could be killed
	// instead.
	script := `#!/bin/sh
trap 'trap "" TERM; kill "$tool" 2>/dev/null; wait "$tool"; rm -f running; exit 143' TERM
cd ` + s.marks + `
set -C; { echo $$ >running; } 2>/dev/null || echo overlap >>overlaps
echo begun >>begun
` + dbtest.Program(t, "/usr/lib/postgresql/*/bin/pg_dump") + ` "$@" & tool=$!
wait "$tool"; code=$?
rm -f running
exit $code
`
	bin := sharedDir(t)
	if err := os.WriteFile(filepath.Join(bin, "pg_dump"), []byte(script), 0o755); err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", bin+":"+os.Getenv("PATH"))
	return s
}

// sharedDir returns a directory that every account can use, since tools on a
// host do not run as root.
func sharedDir(t *testing.T) string {
	t.Helper()
	dir, err := os.MkdirTemp("", "supervisord-shared-")
	if err == nil {
		err = os.Chmod(dir, 0o777)
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	return dir
}

// keptBy enables tasks on a host's daemon and sets a short grace period for
// other hosts.
func (s *shop) keptBy(h *testHost, containers tasks.Containers) *testHost {
	h.equip = func(p *node.Parts) {
		p.Grace = 5 * time.Second
		if testing.Verbose() {
			p.Logger = slog.New(slog.NewTextHandler(os.Stderr, nil)).With("host", h.name)
		}
		p.Tasks = &tasks.Options{
			Containers: containers, Getenv: os.Getenv, Notes: filepath.Join(h.dir, "tasks"),
			Signer: func(context.Context) (backup.Signer, error) { return backup.NewSigner(make([]byte, 32)) },
		}
	}
	h.adapt = func(n *node.Node) { n.Tasks.Cluster = voice{n.Cluster, s} }
	return h
}

// voice reports a host's task results, and drops them while the shop is deaf.
// It responds later than the host's own copy of the state is updated, which can
// happen in practice.
type voice struct {
	tasks.Cluster
	shop *shop
}

func (v voice) Propose(ctx context.Context, cmds ...state.Command) error {
	if _, result := cmds[0].(state.FinishTask); result && v.shop.deaf.Load() {
		v.shop.unheard.Add(1)
		return errors.New("nobody hears")
	}
	err := v.Cluster.Propose(ctx, cmds...)
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(50 * time.Millisecond):
	}
	return err
}

// noContainers is the engine of a host without containers.
type noContainers struct{ tasks.Containers }

func (noContainers) Scratches(context.Context) (map[string]string, error) { return nil, nil }

func (h *testHost) state() state.Cluster {
	c, _ := h.node.Cluster.Current()
	return c
}

// unless returns why if so is false, and "" otherwise, for use with eventually.
func unless(so bool, why string) string {
	if so {
		return ""
	}
	return why
}

// mark returns the number of lines in a marker file.
func (s *shop) mark(name string) int {
	text, err := os.ReadFile(filepath.Join(s.marks, name))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		s.t.Fatal(err)
	}
	return bytes.Count(text, []byte("\n"))
}

// arm makes a backup due now and waits until it starts.
func (s *shop) arm(h *testHost) (task state.Task) {
	s.t.Helper()
	b := s.spec.BackupOf("shop")
	eventually(s.t, "the leader has its own times", func() string {
		line, _ := h.state().BackupLines.Get("shop")
		return unless(!line.Next.IsZero(), "none")
	})
	due := h.node.Cluster.Now().UTC()
	propose(s.t, h, state.ArmBackup{Service: "shop", Schedule: b.Schedule, Verify: b.Verify, Timezone: b.Timezone, Next: due})
	s.armed++
	eventually(s.t, "what is due is begun", func() string {
		c := h.state()
		if task, _ = c.Tasks.Get("shop"); task.Kind == state.TaskBackup {
			return ""
		}
		for r := range c.TaskResults.Values() {
			if task = r.Task; task.Kind == state.TaskBackup && !task.Began.Before(due) {
				return ""
			}
		}
		return fmt.Sprintf("the next is due at %s", due)
	})
	return task
}

// result waits until a task has finished and returns its result.
func (s *shop) result(h *testHost, task state.Task) (r state.TaskResult) {
	s.t.Helper()
	over := false
	eventually(s.t, "task "+task.ID+" of "+task.Host, func() string {
		r, over = h.state().TaskResultOf(task.ID)
		return unless(over, "under way")
	})
	return r
}

// stored returns the names of the files in the directory, and the names that
// the recorded backups should have. Each recorded backup must be intact.
func (s *shop) stored(c state.Cluster) (there, known []string, err error) {
	place := backup.Place{Cluster: c.ID, Service: "shop"}
	for r := range c.BackupsOf("shop") {
		target := sink.NewDir(s.to)
		m, err := backup.ReadManifest(s.t.Context(), target, place, r.ID)
		if err == nil {
			err = backup.Verify(s.t.Context(), target, place, m, nil, nil)
		}
		if err == nil && (r.Rows != s.rows || m.Content.Rows() != s.rows || len(r.Copies) != 1) {
			err = fmt.Errorf("%s has %d rows, want %d: %+v", r.ID, m.Content.Rows(), s.rows, r)
		}
		if err != nil {
			return nil, nil, err
		}
		known = append(known, m.ID+".json", m.File)
	}
	slices.Sort(known)
	err = filepath.WalkDir(s.to, func(path string, e fs.DirEntry, err error) error {
		if err == nil && !e.IsDir() {
			there = append(there, filepath.Base(path))
		}
		return err
	})
	slices.Sort(there)
	return there, known, err
}

// A soakRound describes one leader failure: when it happens, which host has the
// task, and whether the leader returns in time.
type soakRound struct {
	// moment is "dump" for the middle of a dump, "untold" for when the backup
	// is stored but not yet recorded, or "" for any time.
	moment string
	// own is set if the leader runs the task itself, and away if it does not
	// return before it is declared lost.
	own, away bool
}

// nextRound returns the essential cases first, and then random ones.
func nextRound(n int) soakRound {
	first := []soakRound{{"dump", true, false}, {"dump", true, true}, {"untold", true, true}, {"dump", false, false}}
	if n < len(first) {
		return first[n]
	}
	moments := []string{"dump", "untold", "", "", "", ""}
	return soakRound{moments[rand.IntN(len(moments))], rand.IntN(2) == 0, rand.IntN(4) == 0}
}

func TestScheduledBackupsOutliveTheirLeaders(t *testing.T) {
	testenv.CI(t)
	s := newShop(t, 60_000)
	var hosts []*testHost
	for _, name := range []string{"a", "b", "c"} {
		hosts = append(hosts, s.keptBy(newTestHost(t, name), noContainers{}))
	}
	formOf(t, hosts...)
	propose(t, hosts[0], state.SetSpec{Spec: s.spec, Host: "a"})
	leader, _ := leading(t, hosts)
	quiet := s.result(leader, s.arm(leader))
	if quiet.Error != "" {
		t.Fatal(quiet.Error)
	}
	usual := quiet.Ended.Sub(quiet.Began)
	t.Logf("a backup takes %s", usual)

	begun, done, anew, lost := time.Now(), 1, 0, 0
	for n := range *soakLeaders {
		leader, others := leading(t, hosts)
		r := nextRound(n)
		worker := leader
		if !r.own {
			worker = others[rand.IntN(len(others))]
		}
		// The first undrained host in name order takes the backups.
		for _, h := range hosts {
			propose(t, leader, state.DrainHost{Name: h.name, Off: h == worker})
		}
		s.unheard.Store(0)
		s.deaf.Store(r.moment == "untold")
		dumps := s.mark("begun")
		task := s.arm(leader)
		if task.Host != worker.name {
			t.Fatalf("round %d: %s has the task, want %s", n, task.Host, worker.name)
		}
		switch r.moment {
		case "dump":
			// A dump can be shorter than the default pause between checks.
			wait.Until(t, "a dump has begun", wait.True(func() bool { return s.mark("begun") > dumps }), wait.Every(10*time.Millisecond))
		case "untold":
			eventually(t, "the backup is there, and untold", func() string { return unless(s.unheard.Load() > 0, "under way") })
		default:
			time.Sleep(rand.N(usual * 6 / 5))
		}
		leader.stop()
		if r.own && s.mark("running") > 0 {
			t.Errorf("round %d: the daemon of %s has ended, and its pg_dump runs", n, leader.name)
		}
		s.deaf.Store(false)
		next, _ := leading(t, others)
		_, before := next.state().Tasks.Get("shop")
		if r.away {
			eventually(t, leader.name+" is lost", func() string {
				h, _ := next.state().Hosts.Get(leader.name)
				return unless(h.IsLost(), "not yet")
			})
		} else {
			leader.start()
		}
		for _, h := range hosts {
			propose(t, next, state.DrainHost{Name: h.name, Off: true})
		}
		got := s.result(next, task)
		switch cutOff := r.own && before; {
		case got.Error == "":
			done++
			if cutOff {
				anew++
			}
		case cutOff && r.away && strings.Contains(got.Error, "its host "+leader.name+" is lost"):
			// This run produced no backup. Make another due, as the backoff
			// would.
			lost++
			if again := s.result(next, s.arm(next)); again.Error != "" {
				t.Errorf("round %d: the run after the one of a lost host: %s", n, again.Error)
			}
			done++
		default:
			t.Errorf("round %d, %+v: the run on %s failed when the leader %s ended: %s", n, r, task.Host, leader.name, got.Error)
		}
		if r.away {
			leader.start()
		}
		eventually(t, "all backups are whole", func() string {
			c := next.state()
			if line, _ := c.BackupLines.Get("shop"); line.Runs != s.armed || line.Runs-line.Failed != uint64(done) {
				t.Fatalf("round %d, %+v: %d due times, %d runs, %d failed, want %d done", n, r, s.armed, line.Runs, line.Failed, done)
			}
			if _, _, err := s.stored(c); err != nil {
				return err.Error() // it may be being removed
			}
			return ""
		})
	}
	// The next run cleans up after the interrupted ones.
	leader, _ = leading(t, hosts)
	if last := s.result(leader, s.arm(leader)); last.Error != "" {
		t.Error(last.Error)
	}
	eventually(t, "nothing is left but the backups that are known", func() string {
		there, known, err := s.stored(leader.state())
		if err != nil || !slices.Equal(there, known) {
			return fmt.Sprintf("there %q, known %q: %v", there, known, err)
		}
		return ""
	})
	if *soakLeaders > 0 && anew == 0 {
		t.Error("no task was begun anew on its host")
	}
	if n := s.mark("overlaps"); n > 0 {
		t.Errorf("%d dumps ran beside another", n)
	}
	t.Logf("%d leaders ended in %s: %d due times, %d backups, %d begun anew on their host, %d failed with theirs; %d dumps begun, %d overlaps",
		*soakLeaders, time.Since(begun).Round(time.Second), s.armed, done+1, anew, lost, s.mark("begun"), s.mark("overlaps"))
}
