package pitr

import (
	"testing"

	"github.com/supervisord/supervisord/internal/state"
)

func TestPoolHostIsNoReceiver(t *testing.T) {
	c := state.New()
	for _, name := range []string{"home", "other"} {
		c.Hosts = c.Hosts.Put(name, state.Host{Name: name, Address: "192.0.2.1", Peer: "192.0.2.1:7946"})
	}
	s := state.Service{Backup: &state.Backup{To: []string{"s3://bucket"}}}
	s.Container.Networks = []state.Attachment{{Aliases: []string{"db"}}}
	permanent := receiverFor(c, s, "home", "")
	c.Machines = c.Machines.Put("other", state.Machine{Name: "other"})
	if pool := receiverFor(c, s, "home", ""); permanent != "other" || pool != "home" {
		t.Errorf("the receiver is %s with a permanent host and %s with a pool host", permanent, pool)
	}
}
