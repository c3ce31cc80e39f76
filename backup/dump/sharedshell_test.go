package dump

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
)

// countedTools returns tools that run scripts on this host, and the number of their Exec calls.
func countedTools(t *testing.T, shell sharedShell) (tools, *atomic.Int64) {
	t.Helper()
	execs := new(atomic.Int64)
	d, err := newDriver(Options{Engine: "postgres", Password: `it's a $ecret`}, execFunc(func(ctx context.Context, c Command) (int, error) {
		execs.Add(1)
		if strings.Contains(strings.Join(c.Argv, " "), "$ecret") {
			t.Errorf("the password is in the arguments %q", c.Argv)
		}
		return Host{}.Exec(ctx, c)
	}), shell)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(shell.close)
	return d.base(), execs
}

func TestSharedShellRunsScriptsLikeExec(t *testing.T) {
	shared, execs := countedTools(t, make(sharedShell, 1))
	direct, _ := countedTools(t, nil)
	const awkward = "a 'b' \"c\" \\n `d` $(e) %s\n\n}\n\tf"
	for _, c := range []struct {
		script, input string
		// execs is the number of Exec calls that the script adds.
		execs int64
	}{
		{`cat; printf '[%s]' "$@" "$SVD_PASSWORD"`, awkward, 1},
		{`echo out; printf 'one\n\ntwo %%s\n' >&2; exit 3`, "unread", 0},
		{`export LEFT=1; cd /tmp`, "", 0},
		{`echo "$LEFT $PWD"; cat`, "", 0},
		{`if`, "", 0},
		{`cat`, "a\x00b", 1},
		{`cat`, "\x81\xff", 1},
		{`wc -c`, strings.Repeat("x", maxSharedInput), 0},
		{`wc -c`, strings.Repeat("x", maxSharedInput+1), 1},
	} {
		before := execs.Load()
		want := fmt.Sprint(direct.ask(t.Context(), c.script, c.input, awkward, ""))
		if got := fmt.Sprint(shared.ask(t.Context(), c.script, c.input, awkward, "")); got != want {
			t.Errorf("%s: got %q, want %q", c.script, got, want)
		}
		if added := execs.Load() - before; added != c.execs {
			t.Errorf("%s: %d calls of Exec, want %d", c.script, added, c.execs)
		}
	}
}

func TestSharedShellIsReplacedAfterAnInterruption(t *testing.T) {
	shared, _ := countedTools(t, make(sharedShell, 1))
	ctx, cancel := context.WithCancel(t.Context())
	canceling := shared
	canceling.at = execFunc(func(ctx context.Context, c Command) (int, error) {
		cancel()
		return Host{}.Exec(ctx, c)
	})
	if _, err := canceling.ask(ctx, "sleep 3600", ""); !errors.Is(err, context.Canceled) {
		t.Errorf("a canceled script returned %v", err)
	}
	if out, err := shared.ask(t.Context(), "echo early; kill -9 0", ""); err == nil {
		t.Errorf("a killed shell returned %q", out)
	}
	if out, err := shared.ask(t.Context(), "echo again", ""); out != "again" || err != nil {
		t.Errorf("the next script returned %q, %v", out, err)
	}
}

func TestSharedShellRunsNoTruncatedCall(t *testing.T) {
	call := fmt.Sprintf(sharedCall, quoteShell("DROP;"), "cat", "mark")
	for n := range len(call) - len("}\n") {
		var out strings.Builder
		_, err := Host{}.Exec(t.Context(), Command{Argv: []string{"sh", "-s"}, Stdin: strings.NewReader(call[:n]), Stdout: &out})
		if err != nil || out.Len() > 0 {
			t.Errorf("%q printed %q, %v", call[:n], out.String(), err)
		}
	}
}
