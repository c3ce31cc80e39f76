//go:build hosts

package hosts_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"

	"github.com/supervisord/supervisord/test/internal/hosts"
)

// laptop is a client that is no host. It reaches each host's sshd through a line that
// counts bytes and can be cut.
type laptop struct {
	*scene
	program, home, project, repository string
	// sent counts the bytes to the hosts, and logins the connections.
	sent, logins atomic.Int64
	// cutAt, if not 0, is the value of sent at which the line is cut once.
	cutAt atomic.Int64

	mu   sync.Mutex
	open []net.Conn
}

// sshUsers creates the users deploy and guest with the key on standard input. Only deploy
// may use the socket. Longer Raft timeouts keep a busy machine from causing elections.
const sshUsers = `key=$(cat)
for user in deploy guest; do
	id $user || useradd -m $user
	mkdir /home/$user/.ssh
	echo "restrict $key" >/home/$user/.ssh/authorized_keys
done
mkdir -p /root/.ssh
echo "restrict $key" >/root/.ssh/authorized_keys
printf 'SUPERVISORD_SOCKET_GROUP=deploy\n' >>/etc/default/supervisord
systemctl enable --now ssh`

// newLaptop builds the binaries, starts sshd on the hosts and configures ssh.
func newLaptop(s *scene) *laptop {
	l := &laptop{scene: s, home: s.TempDir(), project: filepath.Join(s.TempDir(), "shop"), repository: "supervisord-test-" + strings.ToLower(s.Name())}
	l.program = s.build(module+"cmd/supervisord", "supervisord", "v0.0.1")
	s.must(os.Mkdir(l.project, 0o755))
	s.must(os.Rename(s.build(module+"examples/backend", "backend", ""), filepath.Join(l.project, "backend")))
	s.Cleanup(func() { removeImages(s, l.repository) })
	key := filepath.Join(l.home, "key")
	s.command("ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", key)
	public, err := os.ReadFile(key + ".pub")
	s.must(err)
	s.onAll(func(ctx context.Context, h *hosts.Host) error {
		_, err := h.Feed(ctx, strings.NewReader(string(public)), "sh", "-ec", sshUsers)
		return errors.Join(err, h.Copy(ctx, l.program, "/root/supervisord", "755"))
	})
	config, known := fmt.Sprintf("BatchMode yes\nIdentitiesOnly yes\nIdentityFile %s\nUserKnownHostsFile %s/known\n", key, l.home), ""
	for _, h := range s.Hosts {
		config += fmt.Sprintf("Host %s\n HostName 127.0.0.1\n Port %d\n HostKeyAlias %[1]s\n", h.Name, l.line(h))
		known += h.Name + " " + s.exec(h, "cat", "/etc/ssh/ssh_host_ed25519_key.pub")
	}
	// ssh ignores HOME. The first value of an option wins, and a busy machine needs more time.
	ssh, err := exec.LookPath("ssh")
	s.must(err)
	wrapper := fmt.Sprintf("#!/bin/sh\nexec %s -F %s/config -o ConnectTimeout=120 -o ServerAliveCountMax=30 \"$@\"\n", ssh, l.home)
	for name, text := range map[string]string{"config": config, "known": known, "ssh": wrapper} {
		s.must(os.WriteFile(filepath.Join(l.home, name), []byte(text), 0o700))
	}
	return l
}

// removeImages removes a repository's images from this machine.
func removeImages(s *scene, repository string) {
	const remove = `docker images --format '{{.Repository}}:{{.Tag}}' "$1" | xargs -r docker rmi`
	if out, err := exec.Command("sh", "-ec", remove, "sh", repository).CombinedOutput(); err != nil {
		s.Errorf("remove the images: %v: %s", err, out)
	}
}

// line forwards a loopback port to a host's sshd until the test ends.
func (l *laptop) line(h *hosts.Host) (port int) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	l.must(err)
	var all sync.WaitGroup
	all.Go(func() {
		for {
			from, err := listener.Accept()
			if err != nil {
				return
			}
			l.logins.Add(1)
			all.Go(func() { l.forward(from, h) })
		}
	})
	l.Cleanup(func() {
		listener.Close()
		l.cut()
		all.Wait()
	})
	return listener.Addr().(*net.TCPAddr).Port
}

func (l *laptop) forward(from net.Conn, h *hosts.Host) {
	defer from.Close()
	to, err := new(net.Dialer).DialContext(l.Context(), "tcp", h.IP+":22")
	if err != nil {
		return
	}
	defer context.AfterFunc(l.Context(), func() { to.Close() })()
	l.mu.Lock()
	l.open = append(l.open, from, to)
	l.mu.Unlock()
	var back sync.WaitGroup
	back.Go(func() {
		_, _ = io.Copy(from, to)
		from.Close()
	})
	_, _ = io.Copy(to, io.TeeReader(from, writerFunc(func(p []byte) {
		if sent, at := l.sent.Add(int64(len(p))), l.cutAt.Load(); at != 0 && sent >= at && l.cutAt.CompareAndSwap(at, 0) {
			l.cut()
		}
	})))
	to.Close()
	back.Wait()
}

type writerFunc func([]byte)

func (f writerFunc) Write(p []byte) (int, error) {
	f(p)
	return len(p), nil
}

// cut closes all open connections.
func (l *laptop) cut() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, c := range l.open {
		c.Close()
	}
	l.open = nil
}

// write writes a file of the project.
func (l *laptop) write(name, text string) {
	l.Helper()
	l.must(os.WriteFile(filepath.Join(l.project, name), []byte(text), 0o644))
}

// inProject returns a command in the project's directory, with the laptop's ssh and supervisord.
func (l *laptop) inProject(name string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(l.Context(), name, args...)
	cmd.Dir = l.project
	cmd.Env = append(os.Environ(), "XDG_CONFIG_HOME="+l.home, "PATH="+l.home+":"+filepath.Dir(l.program)+":"+os.Getenv("PATH"))
	return cmd
}

// shell runs a script that must succeed, and returns its output.
func (l *laptop) shell(script string) string {
	l.Helper()
	out, err := l.inProject("sh", "-ec", script).CombinedOutput()
	l.Logf("%s\n%s", script, out)
	l.must(err)
	return string(out)
}

// try runs supervisord in the project's directory, and returns its output and exit code.
// If the output contains when, try calls then once.
func (l *laptop) try(when string, then func(*os.Process), args ...string) (string, int) {
	l.Helper()
	cmd := l.inProject(l.program, args...)
	from, err := cmd.StdoutPipe()
	l.must(err)
	cmd.Stderr, cmd.SysProcAttr = cmd.Stdout, &syscall.SysProcAttr{Setpgid: true}
	l.must(cmd.Start())
	var out strings.Builder
	_, err = io.Copy(writerFunc(func(p []byte) {
		if out.Write(p); then != nil && strings.Contains(out.String(), when) {
			then(cmd.Process)
			then = nil
		}
	}), from)
	l.must(err)
	if err := cmd.Wait(); cmd.ProcessState == nil {
		l.Fatal(err)
	}
	return out.String(), cmd.ProcessState.ExitCode()
}

// expect runs supervisord, checks its exit code and that it prints want, and returns its output.
func (l *laptop) expect(code int, want string, args ...string) string {
	l.Helper()
	out, got := l.try("", nil, args...)
	if got != code || !strings.Contains(out, want) {
		l.Fatalf("supervisord %s exits with %d, want %d and %q:\n%s\n%s", strings.Join(args, " "), got, code, want, out, l.Hosts[0].Journal(l.Context(), 30))
	}
	return out
}
