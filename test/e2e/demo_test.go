package e2e_test

import (
	"bufio"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

// The demo's verdict depends on the machine's speed, so the test interrupts the demo once
// it serves requests. make demo runs it to the end.
func TestDemoNeedsNoCheckoutOrGo(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	binary, _ := build(t)
	tools := t.TempDir()
	for _, name := range []string{"docker", "nginx"} {
		path, err := exec.LookPath(name)
		if err != nil {
			path = "/usr/sbin/" + name
		}
		if err := os.Symlink(path, filepath.Join(tools, name)); err != nil {
			t.Fatal(err)
		}
	}
	cmd := exec.Command(binary, "demo")
	cmd.Dir, cmd.Env = t.TempDir(), append(os.Environ(), "PATH="+tools, "TMPDIR="+t.TempDir())
	stdout, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	cmd.Stderr = cmd.Stdout
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	var output strings.Builder
	served := false
	for lines := bufio.NewScanner(stdout); lines.Scan(); {
		output.WriteString(lines.Text() + "\n")
		if !served && strings.Contains(lines.Text(), "https://demo.example.com") {
			served = true
			if err := cmd.Process.Signal(syscall.SIGINT); err != nil {
				t.Error(err)
			}
		}
	}
	if err := cmd.Wait(); !served || strings.Contains(output.String(), "clean up") {
		t.Errorf("error %v, output:\n%s", err, &output)
	}
}
