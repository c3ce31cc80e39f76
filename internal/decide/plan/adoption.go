package plan

import (
	"fmt"
	"strings"

	"github.com/supervisord/supervisord/internal/state"
)

// adoptionUndecided returns the reason no instance of a service may start yet, or "" if
// one may. Either the service's unmanaged containers are not known yet, or no
// operator has decided what to do with them.
func adoptionUndecided(c state.Cluster, s state.Service) string {
	if s.Project != "" {
		// Side projects adopt nothing.
		return ""
	}
	t, _ := c.Adoptions.Get(s.Name)
	switch hosts, found := c.ForeignOf(s.Name); {
	case t.State == state.AdoptionReturned:
		return fmt.Sprintf("its containers were given back; adopt them again (supervisord adopt), "+
			"or start the service alongside them (supervisord adopt --ignore %s)", s.Name)
	case t.State == state.AdoptionWaiting && len(found) > 0:
		var names []string
		for n, f := range found {
			names = append(names, f.Name+" on "+hosts[n])
		}
		if s.SidecarOf() != "" {
			return fmt.Sprintf("docker compose is running it: %s; a sidecar cannot be adopted, "+
				"so adopt %s and then remove those containers",
				strings.Join(names, ", "), s.SidecarOf())
		}
		return fmt.Sprintf("docker compose is running it: %s; adopt those containers (supervisord adopt), "+
			"or start the service alongside them (supervisord adopt --ignore %s)", strings.Join(names, ", "), s.Name)
	}
	for range c.Of(s.Name) {
		// The service already has instances.
		return ""
	}
	for h := range c.Hosts.Values() {
		if h.Surveys && h.Surveyed != c.Spec.Project && !h.IsLost() && !c.InPool(h.Name) {
			return fmt.Sprintf("waiting for host %s to report what docker compose runs there", h.Name)
		}
	}
	return ""
}

// settled reports whether an instance is serving, or was before its adoption.
// Such an instance should stay until its replacement is ready.
func settled(i state.Instance) bool { return i.Phase == state.Ready || i.IsAdopted() }

// hasAdopted reports whether a service has adopted instances, which are moved only
// on request.
func hasAdopted(c state.Cluster, service string) bool {
	for i := range c.Of(service) {
		if i.Active() && i.IsAdopted() {
			return true
		}
	}
	return false
}
