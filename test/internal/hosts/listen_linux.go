package hosts

import (
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"runtime"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"
)

// Listen listens on a TCP address of the host, so that a mock can serve its loopback interface.
// The listener does not survive a reboot of the host.
func (h *Host) Listen(ctx context.Context, address string) (l net.Listener, err error) {
	root, err := h.Root(ctx)
	if err != nil {
		return nil, err
	}
	namespace, err := os.Open(filepath.Join(filepath.Dir(root), "ns/net"))
	if err != nil {
		return nil, err
	}
	defer namespace.Close()
	var thread errgroup.Group
	thread.Go(func() (err error) {
		// The thread stays locked, so that no other goroutine runs in the host's namespace.
		runtime.LockOSThread()
		if err := unix.Setns(int(namespace.Fd()), unix.CLONE_NEWNET); err != nil {
			return fmt.Errorf("enter the network namespace of %s: %w", h.Name, err)
		}
		l, err = net.Listen("tcp", address)
		return err
	})
	err = thread.Wait()
	return l, err
}
