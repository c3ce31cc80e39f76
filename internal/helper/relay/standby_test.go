package relay_test

import (
	"errors"
	"io"
	"syscall"
	"testing"

	"github.com/supervisord/supervisord/internal/helper/relay"
)

func TestFallbackIsUsedOnlyIfNothingElseResponds(t *testing.T) {
	w := newWorld(t)
	port := w.free()
	w.service("primary", "127.0.7.2", port)
	stop := w.service("standby", "127.0.7.3", port)
	w.run(relay.Options{Identity: w.identity(w.authority, "a"), Bind: standInIP}, relay.Config{Fallback: "primary", Instances: []relay.Instance{
		{ID: "primary", IP: "127.0.7.2", Ports: []int{port}}, {ID: "standby", IP: "127.0.7.3", Ports: []int{port}},
	}})
	w.eventually("the standby responds", answers(port, "standby"))
	for range 5 {
		if err := answers(port, "standby")(); err != nil {
			t.Fatal(err)
		}
	}
	stop()
	w.eventually("the primary responds", answers(port, "primary"))
}

func TestConnectionsToAReplacedPrimaryAreReset(t *testing.T) {
	w := newWorld(t)
	port := w.free()
	w.service("old", "127.0.7.2", port)
	w.service("new", "127.0.7.3", port)
	only := func(id, ip string) relay.Config {
		return relay.Config{Exclusive: true, Instances: []relay.Instance{{ID: id, IP: ip, Ports: []int{port}}}}
	}
	dir, _ := w.run(relay.Options{Identity: w.identity(w.authority, "a"), Bind: standInIP}, only("old", "127.0.7.2"))
	w.eventually("the old primary responds", answers(port, "old"))
	c, err := dial(standInIP, port)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if _, err := c.Write([]byte("x")); err != nil {
		t.Fatal(err)
	}
	w.eventually("the request arrives", func() error {
		if w.reading.Load() == 0 {
			return errors.New("it has not")
		}
		return nil
	})
	w.configure(dir, only("new", "127.0.7.3"))
	if _, err := io.ReadAll(c); !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("the connection to the old primary ended with %v", err)
	}
	w.eventually("the new primary responds", answers(port, "new"))
}
