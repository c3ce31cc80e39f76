package browsertest

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/url"
	"os"
	"os/exec"
	"runtime"
	"sync"
	"syscall"
	"testing"

	"github.com/chromedp/chromedp"
	"golang.org/x/sys/unix"

	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

// isolated returns options that run the browser in a network namespace in which only the
// server of page is reachable. Otherwise Chromium aborts its requests whenever another
// test starts a container, because the host's interfaces change. Without the privilege to
// create a namespace, it returns no options.
func isolated(t testing.TB, page string) []chromedp.ExecAllocatorOption {
	t.Helper()
	u, err := url.Parse(page)
	if err != nil {
		t.Fatal(err)
	}
	var namespace *os.File
	var l net.Listener
	var thread sync.WaitGroup
	thread.Go(func() { namespace, l, err = listenInNewNamespace(u.Host) })
	thread.Wait()
	if errors.Is(err, unix.EPERM) {
		return nil
	}
	if err != nil {
		t.Fatalf("create a network namespace for the browser: %v", err)
	}
	var forwarders sync.WaitGroup
	forwarders.Go(func() {
		for {
			client, err := l.Accept()
			if err != nil {
				return
			}
			forwarders.Go(func() { forward(client, u.Host) })
		}
	})
	t.Cleanup(func() {
		if err := errors.Join(l.Close(), namespace.Close()); err != nil {
			t.Error(err)
		}
		forwarders.Wait()
	})
	nsenter := testenv.Tool(t, "nsenter")
	return []chromedp.ExecAllocatorOption{chromedp.ModifyCmdFunc(func(cmd *exec.Cmd) {
		cmd.Args = append([]string{nsenter, fmt.Sprintf("--net=/proc/%d/fd/%d", os.Getpid(), namespace.Fd()), cmd.Path}, cmd.Args[1:]...)
		cmd.Path, cmd.SysProcAttr = nsenter, &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	})}
}

// listenInNewNamespace must run in its own goroutine, whose thread is discarded if it cannot
// return to the original namespace.
func listenInNewNamespace(address string) (namespace *os.File, l net.Listener, err error) {
	const current = "/proc/thread-self/ns/net"
	runtime.LockOSThread()
	original, err := os.Open(current)
	if err != nil {
		return nil, nil, err
	}
	defer original.Close()
	if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
		runtime.UnlockOSThread()
		return nil, nil, err
	}
	if err := enableLoopback(); err != nil {
		return nil, nil, err
	}
	if namespace, err = os.Open(current); err != nil {
		return nil, nil, err
	}
	if l, err = net.Listen("tcp4", address); err != nil {
		return nil, nil, errors.Join(err, namespace.Close())
	}
	if err := unix.Setns(int(original.Fd()), unix.CLONE_NEWNET); err != nil {
		return nil, nil, errors.Join(err, namespace.Close(), l.Close())
	}
	runtime.UnlockOSThread()
	return namespace, l, nil
}

func enableLoopback() error {
	socket, err := unix.Socket(unix.AF_INET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer unix.Close(socket)
	request, err := unix.NewIfreq("lo")
	if err != nil {
		return err
	}
	request.SetUint16(unix.IFF_UP | unix.IFF_LOOPBACK)
	return unix.IoctlIfreq(socket, unix.SIOCSIFFLAGS, request)
}

// forward connects a client to address until either side closes. The browser reports any
// error, as a failed request.
func forward(client net.Conn, address string) {
	defer client.Close()
	server, err := net.Dial("tcp", address)
	if err != nil {
		return
	}
	var requests sync.WaitGroup
	requests.Go(func() {
		_, _ = io.Copy(server, client)
		_ = server.Close()
	})
	_, _ = io.Copy(client, server)
	_ = client.Close()
	requests.Wait()
}
