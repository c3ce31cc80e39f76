package pitr

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/supervisord/supervisord/backup"
	"github.com/supervisord/supervisord/backup/dump"
	"github.com/supervisord/supervisord/backup/dump/dbtest"
	"github.com/supervisord/supervisord/backup/sink"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

// process is a real PostgreSQL server. It implements Containers and Scratch without a container.
type process struct {
	t *testing.T
	// tools runs programs as the server's account.
	tools     *dbtest.DB
	dir, port string
}

func newProcess(t *testing.T, tools *dbtest.DB) *process {
	_, port, _ := strings.Cut(testenv.FreeAddress(t), ":")
	p := &process{t: t, tools: tools, dir: filepath.Join(tools.Dir, port), port: port}
	tools.Run("mkdir", "-m", "700", p.dir)
	return p
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func (p *process) program(name string) string {
	return dbtest.Program(p.t, "/usr/lib/postgresql/*/bin/"+name)
}

func (p *process) start() {
	owner, err := os.Stat(p.dir)
	must(p.t, err)
	cmd := exec.Command(p.program("postgres"), "-D", p.dir, "-p", p.port, "-h", "127.0.0.1", "-k", p.tools.Dir, "-c", "fsync=off")
	cmd.Dir, cmd.Stderr, cmd.SysProcAttr = p.dir, p.t.Output(), &syscall.SysProcAttr{Pdeathsig: syscall.SIGQUIT}
	if stat := owner.Sys().(*syscall.Stat_t); os.Getuid() == 0 {
		cmd.SysProcAttr.Credential = &syscall.Credential{Uid: stat.Uid, Gid: stat.Gid}
	}
	must(p.t, cmd.Start())
	p.t.Cleanup(func() {
		// The server may have exited already.
		_ = errors.Join(cmd.Process.Signal(syscall.SIGQUIT), cmd.Wait())
	})
}

func (p *process) stop(mode string) {
	p.tools.Run(p.program("pg_ctl"), "stop", "-t", "300", "-D", p.dir, "-m", mode)
}

func (p *process) service() state.Service {
	return state.Service{Name: "db", Container: state.Container{Environment: []string{"PGPORT=" + p.port}}}
}

func (p *process) server() *server {
	s, err := newServer(p, "db", p.service())
	must(p.t, err)
	return s
}

func (p *process) facts() facts {
	f, err := p.server().facts(p.t.Context())
	must(p.t, err)
	f.mount = f.Directory
	return f
}

func (p *process) try(sql string) (string, error) {
	return p.tools.Shell(sql, "psql", "-XqAt", "-v", "ON_ERROR_STOP=1", "-p", p.port, "-d", "postgres")
}

func (p *process) sql(sql string) string {
	p.t.Helper()
	out, err := p.try(sql)
	must(p.t, err)
	return out
}

func (p *process) await(sql, want string) {
	p.t.Helper()
	dbtest.Until(p.t, sql, func() error {
		if got, err := p.try(sql); err != nil || got != want {
			return errors.Join(fmt.Errorf("got %q, want %q", got, want), err)
		}
		return nil
	})
}

// Run implements Containers.
func (p *process) Run(ctx context.Context, _ string, c dump.Command) (int, error) {
	env := slices.Concat(p.tools.Env, []string{"PGPORT=" + p.port, "POSTGRES_DB=postgres"})
	return dump.Host{Env: env}.Exec(ctx, c)
}

// Start implements Scratch.
func (p *process) Start(ctx context.Context, _ string, files io.Reader) (string, error) {
	cmd := exec.CommandContext(ctx, "tar", "-xC", p.dir)
	cmd.Stdin = files
	if out, err := cmd.CombinedOutput(); err != nil {
		return "", fmt.Errorf("%w: %s", err, out)
	}
	p.start()
	dbtest.Until(p.t, "the server starts", func() error { _, err := os.Stat(filepath.Join(p.dir, "postmaster.opts")); return err })
	return "db", nil
}

// Exited implements Scratch.
func (p *process) Exited(context.Context, error) error {
	_, err := os.Stat(filepath.Join(p.dir, "postmaster.pid"))
	return err
}

// site archives a real server to a directory with the product's receiver script and uploader.
type site struct {
	t        *testing.T
	primary  *process
	archiver *Archiver
	target   string
	cluster  state.Cluster
	uploader *uploader
}

const testChain = "one"

// newSite starts a server with 1 MiB segments and the given lines in postgresql.conf, and archives it.
func newSite(t *testing.T, settings ...string) *site {
	t.Parallel()
	s := &site{t: t, primary: newProcess(t, dbtest.Postgres(t)), target: t.TempDir(), cluster: archiving(state.Archive{}, time.Hour)}
	p := s.primary
	p.tools.End(syscall.SIGINT)
	p.tools.Run(p.program("initdb"), "-D", p.dir, "-U", "boss", "--auth=trust", "--no-sync", "--wal-segsize=1")
	for _, line := range append(settings, "autovacuum = off", "log_min_messages = fatal") {
		p.tools.Run("sh", "-c", `echo "$1" >>"$2"`, "sh", line, filepath.Join(p.dir, "postgresql.conf"))
	}
	p.start()
	p.await("SELECT 1", "1")
	s.cluster.ID = "cluster"
	s.cluster.Spec.Services["db"].Backup.To = []string{s.target}
	s.archiver = New(Options{
		Host: "a", Cluster: s, Root: t.TempDir(), Log: slog.New(slog.NewTextHandler(t.Output(), nil)),
		Target: func(_ state.BackupSettings, name string, _ int64) backup.Target { return sink.NewDir(name) },
		Signer: func(context.Context) (backup.Signer, error) { return signerOf(t, 0), nil },
	})
	must(t, p.server().createSlot(t.Context(), testChain, "00"))
	h := state.Chain{ID: testChain, Source: p.facts().source(), Receiver: "a", Signer: signerOf(t, 0).String()}
	h.Copies = []state.ChainCopy{{Target: s.target}}
	must(t, s.Propose(t.Context(), state.BeginChain{Service: "db", Host: "a", Chain: h}))
	s.uploader = &uploader{Archiver: s.archiver, service: "db", chain: testChain, copy: h.Copies[0]}
	must(t, os.MkdirAll(s.spool().dir, 0o700))
	s.archive()
	return s
}

func (s *site) Current() (state.Cluster, <-chan struct{}) { return s.cluster, nil }
func (s *site) Now() time.Time                            { return time.Now() }
func (s *site) Settled() bool                             { return true }
func (s *site) Connected() bool                           { return true }

func (s *site) Propose(_ context.Context, cmds ...state.Command) error {
	next, errs := state.Apply(s.cluster, s.cluster.Index+1, state.Proposal{At: time.Now(), Commands: cmds})
	s.cluster = next
	return errors.Join(errs...)
}

func (s *site) chain() state.Chain {
	h, _ := chainOf(s.cluster, "db", testChain)
	return h
}

func (s *site) spool() spool { return s.archiver.spoolOf("db", s.chain()) }

// receive streams the primary's WAL up to its current end into the spool.
func (s *site) receive() state.LSN {
	end := s.primary.facts().position()
	must(s.t, s.spool().rewind())
	// pg_receivewal stops only once it is past the position.
	s.primary.sql("SET synchronous_commit = local; SELECT pg_logical_emit_message(true, '', '')")
	out, err := s.primary.tools.Shell("", s.primary.program("pg_receivewal"), "-p", s.primary.port, "-D", s.spool().dir,
		"--slot", SlotName(testChain), "--no-loop", "--synchronous", "--endpos", end.String())
	if err != nil {
		s.t.Fatal(out, err)
	}
	return end
}

// archive uploads the primary's WAL up to its current end, which is after a new transaction.
func (s *site) archive() {
	s.t.Helper()
	s.primary.facts()
	end := s.receive()
	s.uploader.follow(s.chain())
	s.uploader.attempt(s.t.Context(), s.cluster, s.chain())
	s.uploader.record(s.t.Context())
	if head := s.chain().Head(); head.End < end || head.Error != "" {
		s.t.Fatalf("the archive is at %+v, want %s", head, end)
	}
}

// base takes a base backup of the primary.
func (s *site) base() {
	db := s.cluster.Spec.Services["db"]
	db.Container = s.primary.service().Container
	s.cluster.Spec.Services["db"], s.archiver.Containers = db, s.primary
	b, err := s.archiver.writeBase(s.t.Context(), "db", "db", s.chain())
	must(s.t, err)
	must(s.t, s.Propose(s.t.Context(), state.RecordBase{Service: "db", Chain: testChain, Base: b}))
}

// restore replays a time into a new server. It completes the task, which may be empty.
func (s *site) restore(at time.Time, task state.Task) (_ *process, detail string, err error) {
	p := newProcess(s.t, s.primary.tools)
	task.Service, task.Backup = cmp.Or(task.Service, "db"), state.Point{Service: "db", At: at}.ID()
	r := &Replay{Task: task, Cluster: s, Containers: p, Progress: &backup.Progress{}}
	r.Target = func(name string) backup.Target { return sink.NewDir(name) }
	if err = r.Resolve(s.t.Context()); err == nil {
		detail, err = r.Run(s.t.Context(), p.service(), "", p)
	}
	return p, detail, err
}

// restores checks the result of a query after a restore.
func (s *site) restores(at time.Time, task state.Task, sql, want string) {
	s.t.Helper()
	p, _, err := s.restore(at, task)
	must(s.t, err)
	if got := strings.Join(strings.Fields(p.sql(sql)), " "); got != want {
		s.t.Errorf("at %s, %s returns %q, want %q", stamp(at), sql, got, want)
	}
	p.stop("immediate")
}

// byLocation returns a task that reads the archive without the state.
func (s *site) byLocation() state.Task {
	return state.Task{From: s.target + "/cluster/db"}
}
