// Package script lets a test control and observe shell scripts in containers. A script
// blocks until the test opens a gate, and writes notes that the test reads in order.
package script

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

// Mount is the path of the control directory in a container.
const Mount = "/control"

// Control is a directory that a test shares with its containers. The containers mount it
// read-only and send their notes through a named pipe, so their services stay stateless.
type Control struct {
	t     testing.TB
	dir   string
	notes testenv.Log
}

// New creates a control directory, which is removed when the test ends.
func New(t testing.TB) *Control {
	t.Helper()
	c := &Control{t: t, dir: t.TempDir()}
	path := filepath.Join(c.dir, "notes")
	// The containers do not run as root.
	if err := errors.Join(syscall.Mkfifo(path, 0), os.Chmod(path, 0o666), os.Chmod(c.dir, 0o755)); err != nil {
		t.Fatal(err)
	}
	// A pipe that is also open for writing does not end when a script closes it.
	pipe, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	copied := make(chan error, 1)
	go func() {
		_, err := io.Copy(&c.notes, pipe)
		copied <- err
	}()
	t.Cleanup(func() {
		if err := pipe.Close(); err != nil {
			t.Error(err)
		}
		if err := <-copied; !errors.Is(err, os.ErrClosed) {
			t.Errorf("read the notes: %v", err)
		}
	})
	return c
}

// Keys returns the compose keys of a service that runs the commands in order. The test
// images have no shell, so the host's is mounted.
func (c *Control) Keys(commands ...string) string {
	return fmt.Sprintf(`    entrypoint: [/bin/sh, -c, %q]
    volumes: ["/bin:/bin:ro", "/lib:/lib:ro", "/lib64:/lib64:ro", "/usr:/usr:ro", "%s:%s:ro"]
`, strings.Join(commands, "; "), c.dir, Mount)
}

// Migration returns a job that notes "start VERSION", waits for the gate
// "migrate-VERSION" and notes "end VERSION". It exits immediately on SIGTERM.
func (c *Control) Migration(name, image, version string) string {
	return "  " + name + ":\n    image: " + image + "\n    restart: \"no\"\n" +
		c.Keys("trap 'exit 1' TERM", Note("start "+version), Await("migrate-"+version), Note("end "+version))
}

// Write replaces a file in the control directory.
func (c *Control) Write(name, text string) {
	c.t.Helper()
	path := filepath.Join(c.dir, name)
	if err := errors.Join(os.WriteFile(path+".new", []byte(text), 0o644), os.Rename(path+".new", path)); err != nil {
		c.t.Fatal(err)
	}
}

// Open lets the scripts that wait for a gate continue, now and later.
func (c *Control) Open(gate string) {
	c.t.Helper()
	c.Write(gate, "")
}

// Notes returns the notes so far, separated by commas.
func (c *Control) Notes() string {
	return strings.ReplaceAll(strings.TrimSpace(c.notes.String()), "\n", ", ")
}

// Note returns a command that writes a note.
func Note(text string) string { return "echo " + text + " >" + Mount + "/notes" }

// IsOpen returns a command that succeeds if a gate is open.
func IsOpen(gate string) string { return "[ -e " + Mount + "/" + gate + " ]" }

// Await returns a command that blocks until a gate is open.
func Await(gate string) string { return "until " + IsOpen(gate) + "; do sleep 0.2; done" }
