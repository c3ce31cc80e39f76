package plan

import (
	"math"
	"slices"

	"github.com/supervisord/supervisord/internal/decide/imagefiles"
	"github.com/supervisord/supervisord/internal/state"
)

// judgeCanary aborts a canary that performs worse than the revision it would replace.
func judgeCanary(d *draft) {
	k := d.Cluster.Canary
	if !k.Active() {
		return
	}
	for _, name := range k.Services {
		if why := imagefiles.Invalid(d.Cluster, k.Spec.Services[name]); why != "" {
			d.do(state.EndCanary{Canary: k.ID, Failed: true, Why: why}, "failed")
			return
		}
		v := judgeAvoidedCanary(d, k.Spec.Services[name], Judge(d.Trials[name]))
		d.Verdicts[name] = v
		if v.Worse && d.do(state.EndCanary{Canary: k.ID, Failed: true, Why: name + ": " + v.Why}, "worse") {
			return
		}
	}
}

// placeCanaries places a canary's instances, in addition to the desired count, and
// drains those of a canary that has ended.
func (r *round) placeCanaries() {
	for i := range owned(r.Cluster, r.Cluster.Instances) {
		if why := r.canaryDrainReason(i); i.Role == state.RoleCanary && i.Active() && why != "" {
			r.do(state.Drain{ID: i.ID, Why: why}, "canary")
		}
	}
	k := r.Cluster.Canary
	if !k.Active() {
		return
	}
	for _, name := range k.Services {
		r.placeCanariesOf(k, k.Spec.Services[name])
	}
}

// canaryDrainReason returns the reason a canary instance should be drained, or "" if
// it should stay.
func (r *round) canaryDrainReason(i state.Instance) string {
	k := r.Cluster.Canary
	h, ok := r.Cluster.Hosts.Get(i.Host)
	switch {
	case !k.Of(i.Service) || k.Spec.Services[i.Service].Hash != i.Revision:
		return "the canary has ended: " + k.Why
	case stopped(r.Cluster, i.Service) != "":
		return stopped(r.Cluster, i.Service)
	case ok && h.Draining && r.follows(k.Spec.Services[i.Service]) == "":
		return "its host " + h.Name + " is being drained"
	}
	return ""
}

func (r *round) placeCanariesOf(k state.Canary, s state.Service) {
	scale, _ := r.Cluster.Scales.Get(s.Name)
	if scale.Stopped() {
		return
	}
	var have []state.Instance
	for i := range r.Cluster.Of(s.Name) {
		if i.Role == state.RoleCanary && i.Active() {
			have = append(have, i)
		}
	}
	if why := imagefiles.AwaitsCopies(r.Cluster, s); why != "" && len(have) == 0 {
		r.Pending[s.Name] = "the canary is " + why
		return
	}
	want := canariesFor(k.Share, scale.Desired)
	s = r.withSidecars(s)
	for n := len(have); n < want; n++ {
		host, why := r.free.Choose(s, r.follows(s), avoided(r.Cluster, s.Name, r.Now))
		if host == "" {
			r.Pending[s.Name] = "the canary is waiting: " + why
			r.blocked[s.Name] = s
			return
		}
		if r.reclaimInstance(host, s) {
			continue
		}
		cmd := state.PlaceCanary{Canary: k.ID, Service: s.Name, Slot: freeSlot(r.Cluster, s), Host: host, Revision: s.Hash, Why: "canary"}
		if !r.do(cmd, "canary") {
			return
		}
		r.free[host].take(s.Name, s)
	}
	slices.SortFunc(have, func(a, b state.Instance) int { return b.PlacedAt.Compare(a.PlacedAt) })
	sortByStake(r.draft, s, have)
	for _, i := range have[:max(0, len(have)-want)] {
		r.do(state.Drain{ID: i.ID, Why: "the canary needs fewer instances"}, "canary")
	}
}

// canariesFor returns the number of canary instances that get a fraction of the requests with
// no more load each than the stable instances, which serve the rest.
func canariesFor(share float64, stable int) int {
	const roundingError = 1e-9
	return max(1, int(math.Ceil(share/(1-share)*float64(stable)-roundingError)))
}

// failUnhealthy fails a canary's unhealthy instances, which aborts the canary.
func (r *round) failUnhealthy(service string) {
	for i := range r.Cluster.Of(service) {
		if i.Role == state.RoleCanary && i.Phase == state.Ready && i.Unhealthy != "" {
			r.do(state.Fail{ID: i.ID, Reason: i.Unhealthy, Unhealthy: true}, "unhealthy")
		}
	}
}
