package sample

import (
	"net"
	"os"
	"testing"

	"github.com/supervisord/supervisord/internal/base/wait"
)

func TestWaitingOmitsAcceptedAndAbandonedConnections(t *testing.T) {
	l, err := net.Listen("tcp4", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	var clients []net.Conn
	for range 6 {
		conn, err := net.Dial("tcp4", l.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		clients = append(clients, conn)
	}
	accepted, err := l.Accept()
	if err == nil {
		defer accepted.Close()
		err = clients[5].Close()
	}
	if err != nil {
		t.Fatal(err)
	}
	s := &Sampler{proc: "/proc"}
	wait.Until(t, "four connections wait", wait.True(func() bool {
		found, err := s.acceptQueue(Target{PID: os.Getpid(), Port: l.Addr().(*net.TCPAddr).Port})
		return err == nil && found == Saturation{Queued: true, Waiting: 4}
	}))
}
