package testenv

import (
	"context"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/base/wait"
)

// ExpectClosed checks that a server that sends nothing closes exactly want of
// the connections. The others stay open until the test ends.
func ExpectClosed(t testing.TB, conns []net.Conn, want int) {
	t.Helper()
	var closed atomic.Int64
	var readers sync.WaitGroup
	t.Cleanup(readers.Wait)
	for _, c := range conns {
		t.Cleanup(func() { _ = c.Close() }) // fails if the server has closed it
		readers.Go(func() {
			if _, err := c.Read(make([]byte, 1)); err != nil {
				closed.Add(1)
			}
		})
	}
	check := func(context.Context) error {
		n := int(closed.Load())
		return wait.Expect(n == want, "%d of %d are closed, want %d", n, len(conns), want)
	}
	wait.Until(t, "the server closes the excess connections", check)
	time.Sleep(50 * time.Millisecond) // gives the server time to close too many
	if err := check(t.Context()); err != nil {
		t.Error(err)
	}
}
