package commands

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"net"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/rogpeppe/go-internal/testscript"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"go.uber.org/goleak"

	"github.com/supervisord/supervisord/cmd/supervisord/internal/cli"
	"github.com/supervisord/supervisord/internal/decide/problems"
	"github.com/supervisord/supervisord/internal/server"
	"github.com/supervisord/supervisord/internal/server/apitest"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/supervisor/api"
)

var update = flag.Bool("update", false, "write the golden parts of the scripts anew")

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// Each script is an operator session. It runs the real commands in this process
// against a daemon with the state of apitest.Example.
func TestScripts(t *testing.T) {
	testscript.Run(t, testscript.Params{
		Dir:           "testdata",
		UpdateScripts: *update,
		Setup:         startDaemon,
		Condition: func(name string) (bool, error) {
			if name != "hurried" {
				return false, fmt.Errorf("unknown condition %q", name)
			}
			return testenv.Race() || testenv.IsQuick(), nil
		},
		Cmds: map[string]func(*testscript.TestScript, bool, []string){
			"supervisord": cmdSupervisord,
			"exits":       cmdExits,
			"completes":   cmdCompletes,
			"until":       cmdUntil,
			"daemon":      cmdDaemon,
			"pool":        cmdPool,
			"project":     cmdProject,
		},
	})
}

type daemonKey struct{}

// fakeDaemon serves one backend on a Unix socket and on TCP.
type fakeDaemon struct {
	backend *apitest.Backend
	ctx     context.Context
	socket  string

	mu      sync.Mutex
	stop    context.CancelFunc
	serving sync.WaitGroup
	errs    []error
}

func startDaemon(e *testscript.Env) error {
	ctx, cancel := context.WithCancel(context.Background())
	d := &fakeDaemon{backend: apitest.Example(), ctx: ctx, socket: filepath.Join(e.WorkDir, "s.sock")}
	tcp, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		cancel()
		return err
	}
	if err := d.start(tcp); err != nil {
		cancel()
		return err
	}
	e.Defer(func() {
		cancel()
		if err := d.end(); err != nil {
			panic(err)
		}
	})
	e.Values[daemonKey{}] = d
	e.Setenv("SUPERVISORD_SOCKET", d.socket)
	e.Setenv("URL", "http://"+tcp.Addr().String())
	return nil
}

// start serves on the socket and, if tcp is not nil, on TCP with a token.
func (d *fakeDaemon) start(tcp net.Listener) error {
	unix, err := net.Listen("unix", d.socket)
	if err != nil {
		return err
	}
	ctx, stop := context.WithCancel(d.ctx)
	d.mu.Lock()
	d.stop = stop
	d.mu.Unlock()
	log := slog.New(slog.NewTextHandler(io.Discard, nil))
	one := func(l net.Listener, o server.Options) error {
		o.Log, o.Now, o.Stopping = log, d.backend.Now, ctx.Done()
		h, err := server.Handler(d.backend.API(), o)
		if err != nil {
			return err
		}
		d.serving.Go(func() {
			err := server.Serve(ctx, l, h, log)
			d.mu.Lock()
			defer d.mu.Unlock()
			d.errs = append(d.errs, err)
		})
		return nil
	}
	err = one(unix, server.Options{Trusted: true, Page: "http://127.0.0.1:9370/"})
	if tcp != nil {
		err = errors.Join(err, one(tcp, server.Options{Token: "the-right-token"}))
	}
	return err
}

func (d *fakeDaemon) end() error {
	d.mu.Lock()
	stop := d.stop
	d.mu.Unlock()
	stop()
	d.serving.Wait()
	return errors.Join(d.errs...)
}

// variables returns the flags' environment variables as set by the script.
func variables(ts *testscript.TestScript) []string {
	names := map[string]bool{"NO_COLOR": true, "PATH": true, "SSH_CONNECTION": true, "SUDO_USER": true, "XDG_CONFIG_HOME": true}
	var visit func(c *cobra.Command)
	visit = func(c *cobra.Command) {
		add := func(f *pflag.Flag) { names[cli.Variable(f.Name)] = true }
		c.Flags().VisitAll(add)
		c.PersistentFlags().VisitAll(add)
		for _, sub := range c.Commands() {
			visit(sub)
		}
	}
	visit(New(cli.Env{Out: io.Discard, Err: io.Discard, To: &cli.Connection{}}))
	var vars []string
	for name := range names {
		if value := ts.Getenv(name); value != "" {
			vars = append(vars, name+"="+value)
		}
	}
	return vars
}

// execute runs supervisord. Its standard input is the file that the variable STDIN names, if any.
func execute(ts *testscript.TestScript, ctx context.Context, out io.Writer, args []string) int {
	var input string
	if name := ts.Getenv("STDIN"); name != "" {
		input = ts.ReadFile(name)
	}
	return Program{Args: args, Environ: variables(ts), Stdin: strings.NewReader(input), Stdout: out, Stderr: ts.Stderr()}.Run(ctx)
}

// cmdSupervisord runs supervisord, which must succeed or, with "!", fail.
func cmdSupervisord(ts *testscript.TestScript, neg bool, args []string) {
	if code := execute(ts, context.Background(), ts.Stdout(), args); (code != 0) != neg {
		ts.Fatalf("exit code %d", code)
	}
}

// cmdCompletes requests completions from the daemon: completes ARGS…
// A completion gives up after a second, which a busy machine can exceed, so it is repeated until it succeeds.
func cmdCompletes(ts *testscript.TestScript, _ bool, args []string) {
	failed := fmt.Sprintf(":%d\n", cobra.ShellCompDirectiveError)
	for range 120 {
		var out strings.Builder
		code := execute(ts, context.Background(), &out, append([]string{cobra.ShellCompRequestCmd}, args...))
		if code == 0 && out.String() != failed {
			_, err := io.WriteString(ts.Stdout(), out.String())
			ts.Check(err)
			return
		}
	}
	ts.Fatalf("the completion keeps failing")
}

// cmdExits runs supervisord and expects an exit code: exits CODE ARGS…
func cmdExits(ts *testscript.TestScript, _ bool, args []string) {
	want, err := strconv.Atoi(args[0])
	ts.Check(err)
	if code := execute(ts, context.Background(), ts.Stdout(), args[1:]); code != want {
		ts.Fatalf("exit code %d, want %d", code, want)
	}
}

// cmdUntil runs supervisord until its output contains a text, then interrupts
// it and expects a clean exit: until TEXT ARGS…
func cmdUntil(ts *testscript.TestScript, _ bool, args []string) {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	out := &trigger{text: args[0], pull: cancel}
	code := execute(ts, ctx, out, args[1:])
	_, err := ts.Stdout().Write(out.seen.Bytes())
	ts.Check(err)
	if code != 0 {
		ts.Fatalf("exit code %d", code)
	}
}

// trigger calls pull once text has been written.
type trigger struct {
	text string
	pull func()
	seen bytes.Buffer
}

func (w *trigger) Write(p []byte) (int, error) {
	w.seen.Write(p)
	if strings.Contains(w.seen.String(), w.text) {
		w.pull()
	}
	return len(p), nil
}

// cmdDaemon changes the state of the fake daemon.
func cmdDaemon(ts *testscript.TestScript, _ bool, args []string) {
	d := ts.Value(daemonKey{}).(*fakeDaemon)
	switch args[0] {
	case "spec-error":
		d.backend.Must(state.ReportSpecError{Host: "alpha", Problem: args[1]})
	case "no-leader":
		d.backend.LoseLeader()
	case "rejects-site":
		d.backend.Must(state.ConfirmRoutes{Host: "alpha", Index: 1, Rejected: map[string]string{"backend": args[1]}})
	case "audited":
		d.backend.Must(state.RecordAudit{Entries: []state.AuditEntry{{
			ID: "a", At: d.backend.Now(), Who: "token ci", From: "10.0.0.9", Host: "alpha", Action: "POST /v1/rollback", Detail: "revision=3", Status: 403,
		}}})
	case "certify":
		d.backend.Certify()
	case "forgets-decisions":
		d.backend.SetLocal(func(l *api.Local) { l.Decisions = nil })
	case "runs-compose":
		d.backend.RunCompose()
	case "second-host":
		d.backend.Must(state.RegisterHost{Name: "beta", Server: "s2", Address: "10.0.0.2", CPUs: 8, Memory: 16 << 30, Version: "1.0.0", Format: state.Format})
	case "open":
		now := d.backend.Now()
		d.backend.Must(state.OpenCluster{Authority: state.Authority{Cert: "cert", Key: "key"}})
		d.backend.Must(state.AddToken{ID: "t1", Hash: "h", Expires: now.Add(time.Hour), Hosts: 2})
		d.backend.Must(state.Admit{Token: "t1", Server: "s9", Host: "gamma", Serial: "5f", Expires: now.Add(90 * 24 * time.Hour)})
	case "alerts":
		d.backend.Alert()
	case "needs-host":
		d.backend.Must(state.RaiseAlert{Alert: state.Alert{
			Key: string(problems.HostNeeded), Subject: "cluster", Severity: state.SeverityInfo, Since: d.backend.Now(),
			Summary: "at the current growth rate, the cluster will run out of CPU around 2026-03-10", Hint: "add a host before",
		}})
	case "settles":
		d.backend.Settle()
	case "stop":
		ts.Check(d.end())
	default:
		ts.Fatalf("unknown: daemon %s", args[0])
	}
}
