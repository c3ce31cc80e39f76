package e2e_test

import (
	"bytes"
	"crypto/rand"
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

// onceCommand returns a run-once of a shell script. The last of args is the service.
func (s storageSite) onceCommand(script string, args ...string) *exec.Cmd {
	binary, _ := build(s.t)
	args = append([]string{"run-once", "--socket", s.Socket(), "--entrypoint", "", "-u", "0"}, args...)
	return exec.CommandContext(s.ctx, binary, append(args, "--", "sh", "-c", script)...)
}

// once runs a script in a one-off container and checks its exit code and output.
func (s storageSite) once(stdin, script string, code int, want string, args ...string) {
	s.t.Helper()
	cmd := s.onceCommand(script, args...)
	var stdout, stderr bytes.Buffer
	cmd.Stdin, cmd.Stdout, cmd.Stderr = strings.NewReader(stdin), &stdout, &stderr
	err := cmd.Run()
	if got := cmd.ProcessState.ExitCode(); got != code || !strings.Contains(stdout.String()+"|"+stderr.String(), want) {
		s.t.Errorf("%s: exit code %d (%v), want %d and %.100q:\n%.1000s\n%s", script, got, err, code, want, &stdout, &stderr)
	}
}

// lingering starts a one-off container that runs until it gets SIGTERM, and never
// reads its input.
func (s storageSite) lingering(service string, input io.Reader) *exec.Cmd {
	s.t.Helper()
	cmd := s.onceCommand(`trap "exit 9" TERM; echo begun; while :; do sleep 0.1; done`, service)
	cmd.Stdin = input
	out, err := cmd.StdoutPipe()
	if err = errors.Join(err, cmd.Start()); err != nil {
		s.t.Fatal(err)
	}
	if _, err := io.ReadFull(out, make([]byte, len("begun\n"))); err != nil {
		s.t.Fatal(err)
	}
	return cmd
}

func (s storageSite) oneOffs() string {
	return strings.TrimSpace(s.docker("ps", "-aq", "--filter", "name=^(oneoff|onedata)-once-"))
}

func (s storageSite) awaitNoOneOffs(after string) {
	s.t.Helper()
	s.eventually("the one-off container is removed after "+after, s.oneOffs)
}

func startOnceSite(t *testing.T) storageSite {
	_, image := build(t)
	mounts := `"/bin:/bin:ro", "/lib:/lib:ro", "/lib64:/lib64:ro", "/usr:/usr:ro"`
	conf := filepath.Join(t.TempDir(), "app.conf")
	if err := os.WriteFile(conf, []byte("from the host\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	s := startStorageSite(t, func(project string) string {
		return "name: " + project + `
services:
  oneoff:
    image: ` + image + `
    environment: {GREETING: hello, NAME: ann}
    volumes: [` + mounts + `, "` + conf + `:/app.conf"]
    x-ingress: {hosts: [_], port: 4000, health: {path: /admin/monitoring/health}}
  onedata:
    image: ` + image + `
    restart: always
    volumes: [` + mounts + `, "data:/data"]
  oneagent:
    image: ` + image + `
    deploy: {mode: global}
volumes: {data: }
`
	})
	s.name = "oneoff"
	return s
}

func TestRunOnce(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	s := startOnceSite(t)
	if s.service().Stateful {
		t.Error("a mounted configuration file makes the service stateful")
	}
	s.run("", exitRejected, []string{"oneagent is global"}, "scale", "oneagent", "2")

	dump := strings.Repeat("insert into users values (1);\n", 100_000)
	s.once(dump, "cat; echo warning >&2; exit 7", 7, dump+"|warning\n", "oneoff")
	s.once("", `echo $GREETING $NAME $(pwd) $(cat /app.conf) $(getent hosts onedata | wc -l)`, 0, "hello bob /usr from the host 1\n", "-e", "NAME=bob", "-w", "/usr", "oneoff")
	s.once("", "true", 5, "not found", "nobody")
	s.once("", "true", 1, "executable file not found", "--entrypoint", "missing", "oneoff")
	if left := s.oneOffs(); left != "" {
		t.Errorf("containers are left: %s", left)
	}
	s.onATerminal("run-once", "--entrypoint", "")

	killed := s.lingering("oneoff", rand.Reader)
	if got := s.docker("inspect", "-f", "{{.HostConfig.PortBindings}} {{range .NetworkSettings.Networks}}{{.Aliases}}{{end}}", s.oneOffs()); !strings.HasPrefix(got, "map[]") || strings.Contains(strings.ReplaceAll(got, "oneoff-once", ""), "oneoff") {
		t.Errorf("the container could get the service's requests: %s", got)
	}
	if err := killed.Process.Kill(); err != nil || killed.Wait() == nil {
		t.Fatal("the caller was not killed:", err)
	}
	s.awaitNoOneOffs("its caller is killed")

	s.guardsData()

	orphan := s.lingering("oneoff", nil)
	if err := errors.Join(s.Kill(), s.Start(s.ctx)); err != nil {
		t.Fatal(err)
	}
	if orphan.Wait() == nil {
		t.Error("run-once succeeded although the daemon was killed")
	}
	s.awaitNoOneOffs("the daemon is killed")
}

// guardsData checks that an instance and a one-off container write to the same data
// only on request.
func (s storageSite) guardsData() {
	s.t.Helper()
	s.once("", "echo shared > /data/a", 0, "|", "--write-data", "onedata")
	s.once("", "cat /data/a; echo second > /data/a", 2, "shared\n|note: mounting /data read-only", "onedata")
	s.run("", 0, nil, "stop", "onedata")
	s.once("", "echo alone > /data/a", 0, "|", "onedata")

	writer := s.lingering("onedata", nil)
	s.once("", "true", 1, "is using the data of onedata", "onedata")
	binary, _ := build(s.t)
	start := exec.CommandContext(s.ctx, binary, "start", "onedata", "--socket", s.Socket())
	if err := start.Start(); err != nil {
		s.t.Fatal(err)
	}
	s.event(state.EventInstanceFailed, "is using the data of onedata")
	if err := writer.Process.Signal(syscall.SIGTERM); err != nil {
		s.t.Fatal(err)
	}
	if err := writer.Wait(); writer.ProcessState.ExitCode() != 9 {
		s.t.Errorf("the command did not get the signal: %v", err)
	}
	_ = start.Wait() // it may have given up before the data was free
	s.eventually("onedata runs again", func() string {
		if out, code := s.in(nil, "-u", "0", "onedata", "cat", "/data/a"); code != 0 || out != "alone\n" {
			return "it has " + out
		}
		return ""
	})
}
