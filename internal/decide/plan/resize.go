package plan

import (
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

// resize updates instances in place if their new definition differs only in
// limits. It resizes as many at a time as would be replaced.
func (r *round) resize(s state.Service) {
	if r.held(s) || r.inUpdateDelay(s) {
		return
	}
	var waiting []state.Instance
	busy := 0
	for i := range r.Cluster.Replicas(s.Name) {
		switch {
		case i.Resizing && i.Revision == s.Hash:
			// The host applies only the active definition, so a superseded resize never finishes.
			busy++
		case r.adjustable(s, i):
			waiting = append(waiting, i)
		}
	}
	for n := 0; n < len(waiting) && busy < r.parallelism(s); n++ {
		i := waiting[n]
		more := s.Container.Resources.Memory() - memoryOf(r.Cluster, i)
		if r.reclaim(i.Host, s.Name, more) {
			// adjustable counts the growth of this instance itself.
			r.free[i.Host].Memory += more
			return
		}
		if r.do(state.ResizeInstance{ID: i.ID, Was: i.Revision, Revision: s.Hash}, "only limits differ") {
			r.free[i.Host].hold(s.Project, more)
			busy++
		}
	}
}

// adjustable reports whether a running instance can be resized to the current
// definition, which requires enough memory on its host. Adopted containers keep
// their limits, so that they can be returned unchanged.
func (r *round) adjustable(s state.Service, i state.Instance) bool {
	if i.Revision == s.Hash || i.Phase != state.Ready || i.IsAdopted() {
		return false
	}
	key := [2]string{i.Revision, s.Hash}
	fits, known := r.fits[key]
	if !known {
		was, ok := r.Cluster.Definition(s.Name, i.Revision)
		fits = ok && state.OnlyLimits(was, s)
		r.fits[key] = fits
	}
	// growth visits every instance, so it comes last.
	room, hasRoom := r.free[i.Host]
	return fits && hasRoom && growth(r.Cluster, s, i.Host) <= max(0, room.available(s.Project))
}

// growth returns how much more memory a service reserves on a host once all of its instances
// there have the limits of s.
func growth(c state.Cluster, s state.Service, host string) (more int64) {
	for i := range c.Replicas(s.Name) {
		if i.Host == host && i.Active() && i.Revision != s.Hash {
			more += s.Container.Resources.Memory() - memoryOf(c, i)
		}
	}
	return more
}

// since returns the time of an instance's last phase change or resize.
func since(i state.Instance) time.Time {
	if i.ResizedAt.After(i.PhaseAt) {
		return i.ResizedAt
	}
	return i.PhaseAt
}

// growInPlace reports whether a service's new definition differs only in limits
// that fit on its instances' current hosts.
func growInPlace(c state.Cluster, next state.Spec, name string) bool {
	if !state.OnlyLimits(c.Spec.Services[name], next.Services[name]) {
		return false
	}
	for host, room := range RoomsOf(c) {
		if growth(c, next.Services[name], host) > max(0, room.available(c.Scope())) {
			return false
		}
	}
	return true
}
