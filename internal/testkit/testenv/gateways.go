package testenv

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/base/wait"
)

// PHP runs php-fpm until the test ends and returns its address. settings are
// additional lines for its pool.
func PHP(t testing.TB, settings string) string {
	t.Helper()
	found, _ := filepath.Glob("/usr/sbin/php-fpm*") // the pattern is valid
	if len(found) == 0 {
		Missing(t, "php-fpm")
	}
	dir := t.TempDir()
	address := FreeAddress(t)
	WriteFiles(t, dir, map[string]string{"fpm.conf": "[global]\nerror_log = " + dir + "/log\n[www]\nlisten = " + address +
		"\npm = static\npm.max_children = 2\n" + settings + "\n"})
	serve(t, address, found[0], "--nodaemonize", "--force-stderr", "--no-php-ini", "--allow-to-run-as-root", "--fpm-config", dir+"/fpm.conf")
	return address
}

// UWSGI runs a WSGI module under uWSGI until the test ends and returns the
// address of its uwsgi socket.
func UWSGI(t testing.TB, source string) string {
	t.Helper()
	dir := t.TempDir()
	address := FreeAddress(t)
	WriteFiles(t, dir, map[string]string{"app.py": source})
	serve(t, address, Tool(t, "uwsgi_python3"), "--socket", address, "--wsgi-file", dir+"/app.py")
	return address
}

// WriteFiles creates files, keyed by their paths below dir, and their directories.
func WriteFiles(t testing.TB, dir string, files map[string]string) {
	t.Helper()
	for name, text := range files {
		file := filepath.Join(dir, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(file), 0o755), os.WriteFile(file, []byte(text), 0o644)); err != nil {
			t.Fatal(err)
		}
	}
}

// serve starts a server and waits until it listens.
func serve(t testing.TB, address, program string, args ...string) {
	t.Helper()
	var output Log
	cmd := exec.Command(program, args...)
	cmd.Stdout = &output
	cmd.Stderr = &output
	cmd.WaitDelay = time.Second
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	exited := make(chan struct{})
	go func() {
		defer close(exited)
		_ = cmd.Wait() // the output has the cause of an early exit
	}()
	t.Cleanup(func() {
		// uWSGI sometimes survives SIGINT. Kill fails if the server has exited.
		if cmd.Process.Kill() == nil {
			// php-fpm has its workers in a process group. The other servers have no group.
			_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL)
		}
		<-exited
	})
	wait.Until(t, program+" listens", func(context.Context) error {
		conn, err := net.Dial("tcp", address)
		if err == nil {
			return conn.Close()
		}
		select {
		case <-exited:
			return wait.Stop(fmt.Errorf("it exited: %s", &output))
		default:
			return fmt.Errorf("%w: %s", err, &output)
		}
	})
}
