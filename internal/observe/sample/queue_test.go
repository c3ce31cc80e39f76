package sample

import (
	"context"
	"fmt"
	"net"
	"testing"

	"github.com/supervisord/supervisord/internal/base/wait"
)

// TestListenQueue queues real connections at a server that accepts them one at
// a time.
func TestListenQueue(t *testing.T) {
	for _, address := range []string{"127.0.0.1:0", ":0"} {
		t.Run(address, func(t *testing.T) {
			l, err := net.Listen("tcp", address)
			if err != nil {
				t.Fatal(err)
			}
			defer l.Close()
			port := l.Addr().(*net.TCPAddr).Port
			var q queue
			defer q.close()
			want := func(length int) {
				t.Helper()
				wait.Until(t, fmt.Sprint(length, " queued connections"), func(context.Context) error {
					if err := q.read("/proc/self/net", port, make([]byte, 64)); err != nil {
						return wait.Stop(err)
					}
					return wait.Expect(*q.length == length, "there are %d", *q.length)
				})
			}
			want(0)
			const clients = 17
			for range clients {
				c, err := net.Dial("tcp", fmt.Sprintf("127.0.0.1:%d", port))
				if err != nil {
					t.Fatal(err)
				}
				defer c.Close()
			}
			for waiting := clients; waiting > 0; waiting-- {
				want(waiting)
				c, err := l.Accept()
				if err != nil {
					t.Fatal(err)
				}
				defer c.Close()
			}
			want(0)
		})
	}
}
