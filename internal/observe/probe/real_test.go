package probe

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/supervisord/supervisord/internal/base/wait"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

// daemon is a real database server dedicated to this test.
type daemon struct {
	cmd     *exec.Cmd
	out     *os.File
	stop    syscall.Signal
	stopped bool
}

// account returns a directory and the credential of the account that owns it.
// If the test runs as root, which databases refuse to do, that is the first of
// names that exists. Otherwise it is the test's own account.
func account(t *testing.T, names ...string) (dir string, as *syscall.Credential) {
	t.Helper()
	dir, err := os.MkdirTemp("/tmp", "probe-")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	if os.Getuid() != 0 {
		return dir, nil
	}
	for _, name := range append(names, "nobody") {
		u, err := user.Lookup(name)
		if err != nil {
			continue
		}
		uid, _ := strconv.ParseUint(u.Uid, 10, 32)
		gid, _ := strconv.ParseUint(u.Gid, 10, 32)
		if err := os.Chown(dir, int(uid), int(gid)); err != nil {
			t.Fatal(err)
		}
		return dir, &syscall.Credential{Uid: uint32(uid), Gid: uint32(gid)}
	}
	testenv.Missing(t, "an unprivileged account")
	return "", nil
}

func program(t *testing.T, pattern ...string) string {
	t.Helper()
	for _, p := range pattern {
		if found, _ := filepath.Glob(p); len(found) > 0 {
			return found[len(found)-1]
		}
	}
	testenv.Missing(t, strings.Join(pattern, " or "))
	return ""
}

func run(t *testing.T, as *syscall.Credential, dir, name string, args ...string) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), name, args...)
	cmd.Dir, cmd.SysProcAttr = dir, &syscall.SysProcAttr{Credential: as}
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%s: %v\n%s", name, err, out)
	}
}

func start(t *testing.T, as *syscall.Credential, dir string, stop syscall.Signal, name string, args ...string) *daemon {
	t.Helper()
	out, err := os.Create(filepath.Join(dir, "out.log"))
	if err != nil {
		t.Fatal(err)
	}
	d := &daemon{cmd: exec.Command(name, args...), out: out, stop: stop}
	d.cmd.Dir, d.cmd.Stdout, d.cmd.Stderr = dir, out, out
	d.cmd.SysProcAttr = &syscall.SysProcAttr{Credential: as, Pdeathsig: syscall.SIGKILL}
	if err := d.cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		d.end()
		if t.Failed() {
			t.Logf("%s said:\n%s", name, d.log(t))
		}
		_ = out.Close()
	})
	return d
}

// end stops the database with its stop signal and waits for it to exit.
func (d *daemon) end() {
	if d.stopped {
		return
	}
	d.stopped = true
	_ = d.cmd.Process.Signal(d.stop)
	_ = d.cmd.Wait()
}

func (d *daemon) log(t *testing.T) []byte {
	t.Helper()
	text, err := os.ReadFile(d.out.Name())
	if err != nil {
		t.Fatal(err)
	}
	return text
}

// become waits until a check passes.
func become(t *testing.T, c Check) {
	t.Helper()
	wait.Until(t, "the check passes", func(ctx context.Context) error {
		_, err := patiently(ctx, c)
		return err
	})
}

func port(t *testing.T, address string) string {
	t.Helper()
	_, p, err := net.SplitHostPort(address)
	if err != nil {
		t.Fatal(err)
	}
	return p
}

func TestRealPostgres(t *testing.T) {
	testenv.CI(t)
	server := program(t, "/usr/lib/postgresql/*/bin/postgres", "/usr/local/bin/postgres")
	dir, as := account(t, "postgres")
	data := filepath.Join(dir, "data")
	secret := filepath.Join(dir, "password")
	if err := os.WriteFile(secret, []byte("of the test alone\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	run(t, as, dir, filepath.Join(filepath.Dir(server), "initdb"), "-D", data, "-U", "owner", "--auth=scram-sha-256", "--pwfile="+secret, "--no-sync")
	address := closedPort(t)
	pg := Check{Kind: Postgres, Address: address}
	_, err := patiently(t.Context(), pg)
	check(t, err, ErrRefused)

	d := start(t, as, dir, syscall.SIGINT, server, "-D", data, "-p", port(t, address), "-h", "127.0.0.1",
		"-k", dir, "-c", "fsync=off", "-c", "max_connections=20", "-c", "listen_addresses=127.0.0.1")
	become(t, pg)
	before := len(d.log(t))
	for range 50 {
		// Run more checks than the server allows connections. Each must close
		// its own.
		if _, err := patiently(t.Context(), pg); err != nil {
			t.Fatal(err)
		}
	}
	if said := d.log(t)[before:]; bytes.Contains(said, []byte("FATAL")) {
		t.Errorf("checks make noise in the server's log:\n%s", said)
	}
	d.end()
	_, err = patiently(t.Context(), pg)
	check(t, err, ErrRefused)
}

// max_connect_errors does not count loopback clients, so the test needs another
// local address.
func TestRealMariaDBDoesNotBlockItsChecker(t *testing.T) {
	testenv.CI(t)
	server := program(t, "/usr/sbin/mariadbd", "/usr/sbin/mysqld")
	installer := program(t, "/usr/bin/mariadb-install-db", "/usr/bin/mysql_install_db")
	ip := outsideIP(t)
	dir, as := account(t, "mysql")
	data := filepath.Join(dir, "data")
	run(t, as, dir, installer, "--no-defaults", "--datadir="+data, "--skip-test-db", "--auth-root-authentication-method=normal", "--innodb-log-file-size=8M")
	p := port(t, closedPort(t))
	db := Check{Kind: MySQL, Address: net.JoinHostPort(ip, p)}
	_, err := patiently(t.Context(), db)
	check(t, err, ErrRefused)

	// The server counts errors only if it resolves client names, which it does
	// by default. It would reject a host without any account in the greeting,
	// so create an account for all hosts.
	grant := filepath.Join(dir, "init.sql")
	if err := os.WriteFile(grant, []byte("CREATE USER app@'%' IDENTIFIED BY 'not used';\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	d := start(t, as, dir, syscall.SIGTERM, server, "--no-defaults", "--datadir="+data, "--port="+p, "--bind-address="+ip,
		"--socket="+filepath.Join(dir, "s"), "--pid-file="+filepath.Join(dir, "pid"), "--init-file="+grant,
		"--max-connect-errors=3", "--max-connections=10", "--innodb-buffer-pool-size=8M", "--innodb-log-file-size=8M", "--innodb-flush-log-at-trx-commit=0")
	become(t, db)
	for range 30 {
		if _, err := patiently(t.Context(), db); err != nil {
			t.Fatal(err)
		}
	}
	// Confirm that disconnecting after the greeting gets the host blocked.
	// Otherwise this test proves nothing.
	for range 10 {
		hangUpAfterGreeting(t, db.Address)
	}
	_, err = patiently(t.Context(), db)
	check(t, err, ErrBadAnswer, "error 1129", "blocked")
	d.end()
	_, err = patiently(t.Context(), db)
	check(t, err, ErrRefused)
}

func outsideIP(t *testing.T) string {
	t.Helper()
	addresses, err := net.InterfaceAddrs()
	if err != nil {
		t.Fatal(err)
	}
	for _, a := range addresses {
		if n, ok := a.(*net.IPNet); ok && n.IP.To4() != nil && n.IP.IsGlobalUnicast() {
			return n.IP.String()
		}
	}
	testenv.Inapplicable(t, "this host has no IPv4 address other than loopback")
	return ""
}

func hangUpAfterGreeting(t *testing.T, address string) {
	t.Helper()
	conn, err := net.DialTimeout("tcp", address, DefaultTimeout)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = conn.Close() }()
	if _, _, err := readMySQL(conn); err != nil {
		t.Fatal(err)
	}
}

func TestRealRedis(t *testing.T) {
	testenv.CI(t)
	server := program(t, "/usr/bin/redis-server", "/usr/bin/valkey-server", "/usr/local/bin/redis-server")
	for _, tc := range []struct {
		name  string
		extra []string
	}{
		{"open", nil},
		{"with a password", []string{"--requirepass", "secret of the test"}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			dir, as := account(t, "redis")
			address := closedPort(t)
			c := Check{Kind: Redis, Address: address}
			_, err := patiently(t.Context(), c)
			check(t, err, ErrRefused)
			args := append([]string{"--port", port(t, address), "--bind", "127.0.0.1", "--dir", dir, "--save", "", "--maxclients", "5"}, tc.extra...)
			d := start(t, as, dir, syscall.SIGTERM, server, args...)
			become(t, c)
			for range 20 {
				if _, err := patiently(t.Context(), c); err != nil {
					t.Fatal(err)
				}
			}
			fill(t, address, 5)
			become(t, c) // Healthy even at its limit.
			d.end()
			_, err = patiently(t.Context(), c)
			check(t, err, ErrRefused)
		})
	}
}

// fill holds n connections open until the test ends.
func fill(t *testing.T, address string, n int) {
	t.Helper()
	for i := range n {
		conn, err := net.DialTimeout("tcp", address, DefaultTimeout)
		if err != nil {
			t.Fatal(fmt.Errorf("connection %d: %w", i, err))
		}
		t.Cleanup(func() { _ = conn.Close() })
		// Any response shows that the server has accepted the connection.
		if _, err := io.WriteString(conn, "PING\r\n"); err != nil {
			t.Fatal(err)
		}
		if _, err := conn.Read(make([]byte, 64)); err != nil {
			t.Fatal(err)
		}
	}
}
