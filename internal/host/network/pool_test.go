package network_test

import (
	"context"
	"errors"
	"testing"

	"github.com/supervisord/supervisord/internal/state"
)

func TestPoolHostReachesAServiceThatIsAlsoOnAnExternalNetwork(t *testing.T) {
	c, hosts := world(t)
	c.state.Machines = c.state.Machines.Put("b", state.Machine{Name: "b"})
	c.state.Spec.Networks = map[string]state.Network{"data": {Name: "data"}, "legacy": {Name: "legacy", External: true}}
	db := c.state.Spec.Services["db"]
	db.Container.Networks = append(db.Container.Networks, state.Attachment{Network: "legacy", Aliases: []string{"db"}})
	c.state.Spec.Services["db"] = db
	hosts["b"].Prepare = func(_ context.Context, spec state.Spec) error {
		if spec.Networks["legacy"].External {
			return errors.New("it is external and does not exist on this host")
		}
		return nil
	}
	c.put("db", "a", state.Ready)
	c.put("web", "a", state.Ready)
	c.put("web", "b", state.Assigned)
	defer run(t, hosts)()
	hosts["b"].eventually("db on data")
}
