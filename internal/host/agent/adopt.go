package agent

import (
	"github.com/supervisord/supervisord/internal/cluster/follow"
	"github.com/supervisord/supervisord/internal/state"
)

// Adopted is the state's record of an adopted container, which has none of our
// labels.
type Adopted struct {
	Instance string
	Service  string
	Revision string
	Address  string
}

// AdoptedOn returns a function that lists the containers currently adopted on a
// host, by ID.
func AdoptedOn(r follow.Cluster, host string) func() map[string]Adopted {
	return func() map[string]Adopted {
		c, _ := r.Current()
		return adoptedOn(c, host)
	}
}

func adoptedOn(c state.Cluster, host string) map[string]Adopted {
	if c.Adoptions.Len() == 0 {
		return nil
	}
	all := map[string]Adopted{}
	for _, i := range c.OnHost(host) {
		if i.IsAdopted() {
			all[i.Container] = Adopted{Instance: i.ID, Service: i.Service, Revision: i.Revision, Address: i.Address}
		}
	}
	return all
}

// AddressesOf returns a function that looks up the published address and
// container IP of an instance on this host. ok is false if the instance has no
// container.
func AddressesOf(a *Agent) func(instance string) (address, ip string, ok bool) {
	return func(instance string) (address, ip string, ok bool) {
		for _, k := range a.Containers() {
			if k.Instance == instance {
				return k.Address, k.IP, true
			}
		}
		return "", "", false
	}
}
