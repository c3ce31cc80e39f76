package relay_test

import (
	"errors"
	"io"
	"net"
	"strconv"
	"syscall"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/helper/relay"
)

// BenchmarkRelay compares a connection through a local proxy and a gateway with
// a direct connection. It measures connecting, a small round trip, and
// transferring a megabyte. On a busy host, the total CPU time is more reliable
// than the elapsed time.
func BenchmarkRelay(b *testing.B) {
	w := newWorld(b)
	port, gate := w.free(), w.free()
	serveBytes(b, "127.0.7.2", port)
	o := gatewayAt("127.0.7.3", gate)
	o.Identity = w.identity(w.authority, "h1")
	w.run(o, relay.Config{Instances: []relay.Instance{{ID: "db-1", IP: "127.0.7.2", Ports: []int{port}}}})
	w.run(relay.Options{Identity: w.identity(w.authority, "h2"), Bind: standInIP},
		relay.Config{Endpoints: []relay.Endpoint{{Instance: "db-1", Gateway: o.Listen, Server: "h1"}}})
	w.eventually("it is reached", func() error {
		c, err := dial(standInIP, port)
		if err != nil {
			return err
		}
		return c.Close()
	})
	for _, way := range []struct{ name, ip string }{{"direct", "127.0.7.2"}, {"relayed", standInIP}} {
		b.Run(way.name+"/connect", func(b *testing.B) {
			begin := processorTime(b)
			for b.Loop() {
				c, err := net.Dial("tcp", net.JoinHostPort(way.ip, strconv.Itoa(port)))
				if err != nil {
					b.Fatal(err)
				}
				if _, err = c.Write([]byte{0}); err == nil {
					_, err = io.ReadFull(c, make([]byte, 64))
				}
				if err := errors.Join(err, c.Close()); err != nil {
					b.Fatal(err)
				}
			}
			b.ReportMetric(float64((processorTime(b)-begin).Nanoseconds())/float64(b.N), "cpu-ns/op")
		})
		for _, size := range []int{64, 1 << 20} {
			b.Run(way.name+"/"+strconv.Itoa(size), func(b *testing.B) {
				c, err := net.Dial("tcp", net.JoinHostPort(way.ip, strconv.Itoa(port)))
				if err != nil {
					b.Fatal(err)
				}
				defer c.Close()
				answer, question := make([]byte, size), []byte{0}
				if size > 64 {
					question[0] = 1
				}
				b.SetBytes(int64(size))
				begin := processorTime(b)
				for b.Loop() {
					if _, err := c.Write(question); err != nil {
						b.Fatal(err)
					}
					if _, err := io.ReadFull(c, answer); err != nil {
						b.Fatal(err)
					}
				}
				b.ReportMetric(float64((processorTime(b)-begin).Nanoseconds())/float64(b.N), "cpu-ns/op")
			})
		}
	}
}

// serveBytes responds to a zero byte with 64 bytes and to any other byte with a
// megabyte.
func serveBytes(b *testing.B, ip string, port int) {
	b.Helper()
	l, err := net.Listen("tcp", net.JoinHostPort(ip, strconv.Itoa(port)))
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { _ = l.Close() })
	long := make([]byte, 1<<20)
	go serve(l, func(c net.Conn) {
		question := make([]byte, 1)
		for {
			if _, err := io.ReadFull(c, question); err != nil {
				return
			}
			answer := long
			if question[0] == 0 {
				answer = long[:64]
			}
			if _, err := c.Write(answer); err != nil {
				return
			}
		}
	})
}

// processorTime returns the CPU time used by this process.
func processorTime(b *testing.B) time.Duration {
	b.Helper()
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
		b.Fatal(err)
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}
