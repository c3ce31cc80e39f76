package dump

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"

	"github.com/supervisord/supervisord/internal/base/text"
)

// tools runs shell scripts where the database runs.
type tools struct {
	Options
	at Execer
	// compressed is set if the script's standard input is compressed.
	compressed bool
	// passwordScript is shell code that prints the password.
	passwordScript string
	// pgOptions holds additional options for PostgreSQL sessions.
	pgOptions string
	// moved counts the bytes and commands that have passed, for the stall limit.
	moved *atomic.Int64
	// overTCP is set once PostgreSQL has rejected a login on its socket.
	overTCP *atomic.Bool
	shell   sharedShell
}

func (t tools) base() tools { return t }

// cleanup returns the context for undoing a step whose own context may be canceled.
func (t tools) cleanup(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeout(context.WithoutCancel(ctx), t.Stall)
}

// maxStderr is the number of bytes retained from a tool's error output.
const maxStderr = 2000

// run runs a script with arguments, which must not be secret.
func (t tools) run(ctx context.Context, script string, stdin io.Reader, stdout io.Writer, args ...string) error {
	var stderr text.TailWriter
	// A session sends blank lines while it is idle, which are not progress.
	if _, session := stdin.(*typed); stdin != nil && !session {
		stdin = countingReader{stdin, t.moved}
	}
	if stdout != nil {
		stdout = countingWriter{stdout, t.moved}
	}
	code, err := t.at.Exec(ctx, Command{Argv: argvOf(script, args), Env: t.env(), Stdin: stdin, Stdout: stdout, Stderr: &stderr})
	t.moved.Add(1)
	if err != nil {
		return err
	}
	return exitError(code, stderr.String())
}

func argvOf(script string, args []string) []string {
	return append([]string{"sh", "-c", script, "sh"}, args...)
}

// exitError returns the error of a script that has exited, or nil if it has succeeded.
func exitError(code int, stderr string) error {
	if code == 0 {
		return nil
	}
	return &ToolError{code, text.Tail(strings.TrimSpace(stderr), maxStderr)}
}

// env returns the variables that pass the options to a script.
func (t tools) env() []string {
	_, onHost := t.at.(Host)
	env := []string{"LC_ALL=C"}
	for _, v := range []struct {
		name, value string
		set         bool
	}{
		{"SVD_PASSWORD", t.Password, t.Password != ""},
		{"SVD_PASSWORD_SCRIPT", t.passwordScript, t.passwordScript != ""},
		{"SVD_VARIABLE", t.PasswordVariable, t.PasswordVariable != ""},
		{"SVD_CONFIG", t.Config, t.Config != ""},
		{"SVD_PORT", strconv.Itoa(t.Port), t.Port != 0},
		{"SVD_PGOPTIONS", t.pgOptions, t.pgOptions != ""},
		{"SVD_ZSTD", "1", t.compressed},
		{"SVD_NICE", "1", t.LowPriority},
		{"SVD_TCP", "1", t.overTCP.Load()},
		// A container often shares an env_file with its clients. PGHOST or MYSQL_HOST in
		// that file must not redirect a dump or a restore to another server.
		{"SVD_LOCAL", "1", !onHost},
	} {
		if v.set {
			env = append(env, v.name+"="+v.value)
		}
	}
	return env
}

// answer buffers a tool's output, up to maxMember bytes.
type answer struct{ bytes.Buffer }

// Write implements io.Writer.
func (a *answer) Write(p []byte) (int, error) {
	if a.Len()+len(p) > maxMember {
		return 0, fmt.Errorf("the database client printed more than %d bytes", maxMember)
	}
	return a.Buffer.Write(p)
}

// ask runs a script with SQL or empty input and returns its output.
func (t tools) ask(ctx context.Context, script, stdin string, args ...string) (string, error) {
	if t.shell.accepts(stdin, slices.Concat(t.env(), argvOf(script, args))...) {
		return t.shell.ask(ctx, t, script, stdin, args)
	}
	var out answer
	err := t.run(ctx, script, strings.NewReader(stdin), &out, args...)
	return strings.TrimSpace(out.String()), err
}

// read runs a script without input and returns its output. Unlike ask, it can
// run a guarded tool.
func (t tools) read(ctx context.Context, script string, args ...string) (string, error) {
	var out answer
	err := t.run(ctx, script, nil, &out, args...)
	return strings.TrimSpace(out.String()), err
}
