package e2e_test

import (
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/testenv"
)

// Deploys fill a segment of the Raft log while the disk has no space for the next one.
func TestDaemonStartsAfterItsDiskWasFull(t *testing.T) {
	testenv.Full(t)
	t.Parallel()
	binary, image := build(t)
	s := newSite(t, binary, "1s")
	s.name = "filled"
	s.smallDisk()
	file := func() string {
		var noise strings.Builder
		for range 4000 {
			noise.WriteString(rand.Text())
		}
		return fmt.Sprintf("services:\n  filled: {image: %s, x-ingress: {hosts: [_], port: 4000}}\n"+
			"  unused: {image: %[1]s, deploy: {replicas: 0}, labels: {noise: %s}}\n", image, &noise)
	}
	if err := errors.Join(s.WriteCompose(file()), s.Start(s.ctx)); err != nil {
		t.Fatal(err)
	}
	s.ready(1)
	serving := s.instances()[0]

	ballast := filepath.Join(s.Dir, "state", "ballast")
	var disk syscall.Statfs_t
	if err := syscall.Statfs(filepath.Dir(ballast), &disk); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(ballast, make([]byte, int64(disk.Bfree)*disk.Bsize-2<<20), 0o600); err != nil {
		t.Fatal(err)
	}
	accepted := uint64(1)
	for !strings.Contains(s.log.String(), "the Raft log cannot be written") {
		if out, code := s.command(file(), "deploy", "--detach", "-f", "-"); code == 0 {
			accepted++
		} else {
			t.Logf("after revision %d, the deploy exits with %d: %s", accepted, code, out)
		}
	}
	// The daemon exits on its own, or has already done so.
	t.Logf("kill: %v", s.Kill())

	if err := errors.Join(os.Remove(ballast), s.Start(s.ctx)); err != nil {
		t.Fatal(err)
	}
	if status, err := s.Client.Status(s.ctx); err != nil || status.Spec.Revision < accepted {
		t.Errorf("invariant: revision %d is active (%v), and %d was acknowledged", status.Spec.Revision, err, accepted)
	}
	s.deploys(file(), 0, "is healthy")
	if now := s.instances()[0]; now.Container != serving.Container {
		t.Errorf("%s has replaced %s", now.ID, serving.ID)
	}
}

// No host hears another for several election timeouts, and a follower restarts afterward.
func TestReturningHostFollowsTheLeader(t *testing.T) {
	testenv.Full(t)
	hosts := startThree(t)
	signal := func(sig syscall.Signal) {
		for _, s := range hosts {
			if err := syscall.Kill(s.PID(), sig); err != nil {
				t.Fatal(err)
			}
		}
	}
	signal(syscall.SIGSTOP)
	time.Sleep(7 * time.Second)
	signal(syscall.SIGCONT)
	leader := hosts["a"].leader(3, "")
	for name, s := range hosts {
		if name == leader {
			continue
		}
		if err := s.Kill(); err != nil {
			t.Fatal(err)
		}
		hosts[leader].hostIs(name, "lost")
		if err := s.Start(s.ctx); err != nil {
			t.Fatal(err)
		}
		hosts[leader].hostIs(name, "ready")
		if follows, leads := s.leader(3, ""), hosts[leader].leader(3, ""); follows != leads {
			t.Errorf("%s follows %s, and %s leads", name, follows, leads)
		}
	}
}
