package relay_test

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"strconv"
	"testing"

	"golang.org/x/sync/errgroup"

	"github.com/supervisord/supervisord/internal/helper/relay"
)

// Data written concurrently in both directions, in chunks of any size, arrives
// unchanged and is followed by EOF.
func TestRelayPreservesData(t *testing.T) {
	w := newWorld(t)
	port, gate := w.free(), w.free()
	l, err := net.Listen("tcp", net.JoinHostPort("127.0.7.2", strconv.Itoa(port)))
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	o := gatewayAt("127.0.7.3", gate)
	o.Identity = w.identity(w.authority, "h1")
	w.run(o, relay.Config{Instances: []relay.Instance{{ID: "db-1", IP: "127.0.7.2", Ports: []int{port}}}})
	w.run(relay.Options{Identity: w.identity(w.authority, "h2"), Bind: standInIP},
		relay.Config{Endpoints: []relay.Endpoint{{Instance: "db-1", Gateway: o.Listen, Server: "h1"}}})

	for seed := range uint64(8) {
		random := rand.New(rand.NewPCG(seed, 1))
		question, answer := text(random), text(random)
		var near *net.TCPConn
		w.eventually("the service is reached", func() (err error) {
			near, err = dial(standInIP, port)
			return err
		})
		far, err := l.Accept()
		if err != nil {
			t.Fatal(err)
		}
		var all errgroup.Group
		for n, way := range []struct {
			from, to *net.TCPConn
			text     []byte
		}{{near, far.(*net.TCPConn), question}, {far.(*net.TCPConn), near, answer}} {
			pieces := rand.New(rand.NewPCG(seed, uint64(n)))
			all.Go(func() error {
				for left := way.text; len(left) > 0; {
					n := min(len(left), 1+pieces.IntN(1<<pieces.IntN(19)))
					if _, err := way.from.Write(left[:n]); err != nil {
						return err
					}
					left = left[n:]
				}
				return way.from.CloseWrite()
			})
			all.Go(func() error {
				got, err := io.ReadAll(way.to)
				if err == nil && !bytes.Equal(got, way.text) {
					err = errors.New("it is not what was sent")
				}
				return err
			})
		}
		if err := all.Wait(); err != nil {
			t.Errorf("seed %d, %d and %d bytes: %v", seed, len(question), len(answer), err)
		}
		_ = errors.Join(near.Close(), far.Close())
	}
}

// text returns up to a few megabytes of random data, often much less.
func text(random *rand.Rand) []byte {
	b := make([]byte, random.IntN(1<<random.IntN(23)))
	for i := range b {
		b[i] = byte(random.Uint32())
	}
	return b
}
