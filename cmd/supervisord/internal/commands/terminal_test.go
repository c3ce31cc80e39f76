package commands

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"golang.org/x/sys/unix"

	"github.com/supervisord/supervisord/cmd/supervisord/internal/cli"
	"github.com/supervisord/supervisord/internal/server/apitest"
	"github.com/supervisord/supervisord/internal/state"
)

// terminal opens a pseudo-terminal. Output written to tty can be read from
// shown.
func terminal(t *testing.T, columns uint16) (shown, tty *os.File) {
	t.Helper()
	shown, err := os.OpenFile("/dev/ptmx", os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { shown.Close() })
	fd := int(shown.Fd())
	if err := unix.IoctlSetPointerInt(fd, unix.TIOCSPTLCK, 0); err != nil {
		t.Fatal(err)
	}
	n, err := unix.IoctlGetInt(fd, unix.TIOCGPTN)
	if err != nil {
		t.Fatal(err)
	}
	if err := unix.IoctlSetWinsize(fd, unix.TIOCSWINSZ, &unix.Winsize{Row: 40, Col: columns}); err != nil {
		t.Fatal(err)
	}
	if tty, err = os.OpenFile(fmt.Sprintf("/dev/pts/%d", n), os.O_RDWR|unix.O_NOCTTY, 0); err != nil {
		t.Fatal(err)
	}
	return shown, tty
}

// Nothing is truncated on an 80-column terminal, and a container's control
// characters are escaped.
func TestStatusAndLogsOnATerminal(t *testing.T) {
	d := &fakeDaemon{backend: apitest.Example(), ctx: t.Context(), socket: filepath.Join(t.TempDir(), "s.sock")}
	if err := d.start(nil); err != nil {
		t.Fatal(err)
	}
	c, _ := d.backend.Current()
	for i := range c.Instances.Values() {
		if i.Name == "backend-1" {
			d.backend.Say(i.ID, apitest.Epoch().Format(time.RFC3339)+" \x1b]0;owned\a\x1b[2Jgone\rhealthy")
		}
	}
	d.backend.Must(state.ReportSpecError{Host: "alpha", Problem: "docker-compose.prod.yml:7:5: services.backend.imge: unknown key, did you mean \"image\"?"})
	for command, want := range map[string][]string{
		"status":       {"backend stays at 4", "within its target range of 30–70%", "cannot connect to queue", `did you mean "image"?`},
		"logs backend": {"backend-1 | ^[]0;owned^G^[[2Jgone^Mhealthy"},
	} {
		t.Run(command, func(t *testing.T) {
			shown, tty := terminal(t, 80)
			all := make(chan string, 1)
			go func() {
				// The read fails once the last writer has closed.
				text, _ := io.ReadAll(shown)
				all <- string(text)
			}()
			var complaints strings.Builder
			code := Program{
				Args: append(strings.Fields(command), "--socket", d.socket), Environ: []string{"NO_COLOR=1"},
				Stdin: strings.NewReader(""), Stdout: tty, Stderr: &complaints,
			}.Run(t.Context())
			if err := tty.Close(); err != nil {
				t.Error(err)
			}
			text := strings.ReplaceAll(<-all, "\r\n", "\n")
			if code != cli.ExitOK {
				t.Fatalf("exit code %d: %s", code, &complaints)
			}
			for line := range strings.Lines(text) {
				if n := utf8.RuneCountInString(strings.TrimSuffix(line, "\n")); n > 80 {
					t.Errorf("%d columns: %s", n, line)
				}
			}
			words := strings.Join(strings.Fields(text), " ")
			for _, w := range want {
				if !strings.Contains(words, w) && !strings.Contains(text, w) {
					t.Errorf("%q is missing in\n%s", w, text)
				}
			}
			if strings.ContainsAny(text, "\x1b\a\r") {
				t.Errorf("control characters reach the terminal: %q", text)
			}
		})
	}
	if err := d.end(); err != nil {
		t.Error(err)
	}
}
