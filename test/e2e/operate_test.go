package e2e_test

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/supervisord/supervisord/internal/demo"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/supervisor/api"
)

// tools mounts the host's programs into a container whose image has none.
const tools = `    volumes: ["/bin:/bin:ro", "/lib:/lib:ro", "/lib64:/lib64:ro", "/usr:/usr:ro"]
`

// TestAServiceIsRestartedStoppedAndStarted covers the equivalents of docker
// compose restart, stop and start.
func TestAServiceIsRestartedStoppedAndStarted(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	s := startNamed(t, "operated", "    deploy: {replicas: 3}\n")
	before := names(s.ready(3))
	// Until the release is healthy, it is what replaces the instances.
	s.event(state.EventReleaseHealthy, "revision 1")

	_, end := s.lightLoad(demo.LoadOptions{Open: true, Rate: 40, Fresh: 0.5})
	out, code := s.command("", "restart", "operated")
	if t.Logf("%s", out); code != 0 || !strings.Contains(out, "operated is restarted, 3 instances ready") {
		t.Errorf("restart ended with %d", code)
	}
	lossless(t, end())
	for _, id := range names(s.ready(3)) {
		if slices.Contains(before, id) {
			t.Errorf("%s was not restarted", id)
		}
	}

	if out, code := s.command("", "stop", "operated"); code != 0 {
		t.Errorf("stop ended with %d: %s", code, out)
	}
	stopped := func(when string) {
		t.Helper()
		s.eventually("answers 503 "+when, func() string {
			answer, err := http.Get("http://" + s.Public + "/")
			if err != nil {
				return err.Error()
			}
			defer answer.Body.Close()
			if answer.StatusCode != http.StatusServiceUnavailable {
				return answer.Status
			}
			return ""
		})
		if v := s.service(); v.Stopped == nil || len(s.instances()) > 0 {
			t.Errorf("%s it is %+v with %d instances", when, v.Stopped, len(s.instances()))
		}
	}
	stopped("after the stop")
	if err := errors.Join(s.Stop(), s.Start(s.ctx)); err != nil {
		t.Fatal(err)
	}
	stopped("after a restart of the daemon")
	_, image := build(t)
	s.deploys(s.file(image, `WORK_MS: "6"`, "    deploy: {replicas: 2}\n"), 0, "is healthy")
	stopped("after a deploy")
	if out, code := s.command("", "start", "operated"); code != 0 || !strings.Contains(out, "2 instances ready") {
		t.Errorf("start ended with %d: %s", code, out)
	}
	s.serves(2, "WORK_MS=6")

	if out, code := s.command("no\n", "down"); code != 1 || !strings.Contains(out, "This stops operated (2 instances)") {
		t.Errorf("down ended with %d: %s", code, out)
	}
	if out, code := s.command("yes\n", "down"); code != 0 {
		t.Errorf("down ended with %d: %s", code, out)
	}
	stopped("after down")
	if out, code := s.command("", "up", "-f", s.Compose()); code != 0 || !strings.Contains(out, "http://localhost/") {
		t.Errorf("up ended with %d: %s", code, out)
	}
	s.serves(2, "WORK_MS=6")
}

func names(all []api.Instance) (ids []string) {
	for _, i := range all {
		ids = append(ids, i.ID)
	}
	return ids
}

// in runs a command in the backend and returns its standard output.
func (s *site) in(stdin io.Reader, args ...string) (out string, code int) {
	s.t.Helper()
	binary, _ := build(s.t)
	cmd := exec.CommandContext(s.ctx, binary, append([]string{"exec", "--socket", s.Socket()}, args...)...)
	var stdout, stderr bytes.Buffer
	cmd.Stdin, cmd.Stdout, cmd.Stderr = stdin, &stdout, &stderr
	err := cmd.Run()
	if _, failed := errors.AsType[*exec.ExitError](err); err != nil && !failed {
		s.t.Fatal(err)
	}
	if stderr.Len() > 0 {
		s.t.Logf("%v: %s", args, &stderr)
	}
	return stdout.String(), cmd.ProcessState.ExitCode()
}

func TestExecAndCopyInInstances(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	s := start(t, tools)
	// Other tests may have taken the first names.
	instance := s.ready(1)[0].Name

	dump := strings.Repeat("insert into users values (1);\n", 100_000)
	if out, code := s.in(strings.NewReader(dump), "backend", "--", "sh", "-c", "cat; exit 7"); code != 7 || out != dump {
		t.Errorf("exit code %d, %d bytes of %d came back", code, len(out), len(dump))
	}
	if out, code := s.in(nil, "-e", "NAME=ann", "-w", "/usr", instance, "sh", "-c", "echo $NAME $(pwd)"); code != 0 || out != "ann /usr\n" {
		t.Errorf("exit code %d: %q", code, out)
	}
	if _, code := s.in(nil, "nobody", "true"); code != 5 {
		t.Errorf("exit code %d for no such service", code)
	}
	s.onATerminal("exec", "-i")
	s.hangsUp()

	dir := t.TempDir()
	file := filepath.Join(dir, "notes.txt")
	if err := os.WriteFile(file, []byte("hello"), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, args := range [][]string{{file, "backend:/copy.txt"}, {instance + ":/copy.txt", dir}, {"backend:/copy.txt", filepath.Join(dir, "again")}} {
		if out, code := s.command("", "cp", args[0], args[1]); code != 0 {
			t.Fatalf("cp %v ended with %d: %s", args, code, out)
		}
	}
	for _, name := range []string{"copy.txt", "again"} {
		if text, err := os.ReadFile(filepath.Join(dir, name)); err != nil || string(text) != "hello" {
			t.Errorf("%s came back as %q, %v", name, text, err)
		}
	}
	if _, code := s.command("", "cp", "backend:/nowhere", dir); code != 5 {
		t.Errorf("exit code %d for no such file", code)
	}
}

// onATerminal types into a shell, resizes the terminal, and interrupts a
// command.
func (s *site) onATerminal(command string, flags ...string) {
	s.t.Helper()
	shown, tty := s.terminal()
	defer shown.Close()
	binary, _ := build(s.t)
	cmd := exec.CommandContext(s.ctx, binary, slices.Concat([]string{command, "--socket", s.Socket(), "-t"}, flags, []string{s.name, "sh"})...)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = tty, tty, tty
	cmd.SysProcAttr = &unix.SysProcAttr{Setsid: true, Setctty: true}
	if err := cmd.Start(); err != nil {
		s.t.Fatal(err)
	}
	tty.Close()
	screen := &testenv.Log{}
	reading := make(chan struct{})
	go func() {
		defer close(reading)
		// The copy fails once the last writer has closed.
		_, _ = io.Copy(screen, shown)
	}()
	typed := func(keys, want string) {
		s.t.Helper()
		if _, err := io.WriteString(shown, keys); err != nil {
			s.t.Fatal(err)
		}
		s.eventually(fmt.Sprintf("type %q", keys), func() string {
			if strings.Contains(screen.String(), want) {
				return ""
			}
			return screen.String()
		})
	}
	typed("stty size\r", "40 80")
	if err := unix.IoctlSetWinsize(int(shown.Fd()), unix.TIOCSWINSZ, &unix.Winsize{Row: 50, Col: 132}); err != nil {
		s.t.Fatal(err)
	}
	s.eventually("the new size", func() string {
		if _, err := io.WriteString(shown, "stty size\r"); err != nil {
			return err.Error()
		}
		time.Sleep(100 * time.Millisecond)
		if !strings.Contains(screen.String(), "50 132") {
			return screen.String()
		}
		return ""
	})
	// Wait for output from the program itself, because an interrupt is lost
	// while the shell is still starting it.
	typed("tail -vf /dev/null\r", "<==")
	typed("\x03", "^C")
	typed("echo status $?\r", "status 130")
	typed("exit 3\r", "exit 3")
	err := cmd.Wait()
	<-reading
	if code := cmd.ProcessState.ExitCode(); code != 3 {
		s.t.Errorf("the shell ended with %d, %v:\n%s", code, err, screen)
	}
}

// terminal opens a pseudo-terminal. Output written to tty can be read from
// shown.
func (s *site) terminal() (shown, tty *os.File) {
	s.t.Helper()
	shown, err := os.OpenFile("/dev/ptmx", os.O_RDWR, 0)
	if err != nil {
		s.t.Fatal(err)
	}
	n, err := unix.IoctlGetInt(int(shown.Fd()), unix.TIOCGPTN)
	err = errors.Join(err, unix.IoctlSetPointerInt(int(shown.Fd()), unix.TIOCSPTLCK, 0),
		unix.IoctlSetWinsize(int(shown.Fd()), unix.TIOCSWINSZ, &unix.Winsize{Row: 40, Col: 80}))
	if err != nil {
		s.t.Fatal(err)
	}
	if tty, err = os.OpenFile(fmt.Sprintf("/dev/pts/%d", n), os.O_RDWR|unix.O_NOCTTY, 0); err != nil {
		s.t.Fatal(err)
	}
	return shown, tty
}

// hangsUp checks that a command receives signals and exits when its caller is
// killed.
func (s *site) hangsUp() {
	s.t.Helper()
	binary, _ := build(s.t)
	for _, tc := range []struct {
		signal os.Signal
		says   string
	}{{unix.SIGTERM, "TERM"}, {unix.SIGKILL, "HUP"}} {
		script := `for s in HUP TERM; do trap "echo $s > /said; exit 9" $s; done; rm -f /said; echo begun; while :; do sleep 0.1; done`
		cmd := exec.CommandContext(s.ctx, binary, "exec", "--socket", s.Socket(), "-u", "0", "backend", "sh", "-c", script)
		out, err := cmd.StdoutPipe()
		if err = errors.Join(err, cmd.Start()); err != nil {
			s.t.Fatal(err)
		}
		if _, err := io.ReadFull(out, make([]byte, len("begun\n"))); err != nil {
			s.t.Fatal(err)
		}
		if err := cmd.Process.Signal(tc.signal); err != nil {
			s.t.Fatal(err)
		}
		err = cmd.Wait()
		if code := cmd.ProcessState.ExitCode(); tc.signal == unix.SIGTERM && code != 9 {
			s.t.Errorf("%s: exit code %d, %v", tc.says, code, err)
		}
		s.eventually("the signal", func() string {
			if said, _ := s.in(nil, "backend", "cat", "/said"); strings.TrimSpace(said) != tc.says {
				return fmt.Sprintf("%q, want %s", said, tc.says)
			}
			return ""
		})
	}
	if !slices.ContainsFunc(s.instances(), func(i api.Instance) bool { return i.Phase == state.Ready }) {
		s.t.Error("the instance has not outlived it")
	}
}
