package poolsize

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/supervisord/supervisord/internal/base/ctxtime"
	"github.com/supervisord/supervisord/internal/state"
)

const (
	// The time for which the size of a machine is trusted doubles from firstSizeExpiry to lastSizeExpiry
	// while the next machines have the same size.
	firstSizeExpiry, lastSizeExpiry = time.Hour, 24 * time.Hour
	// lossMemory is the time after an early loss in which a broken machine is not replaced before its deletion.
	lossMemory = 2 * time.Hour
)

// Decide returns the next change of the pool. It never both adds and removes.
func (in *Input) Decide() Decision {
	var d Decision
	d.From = len(in.Serving) + len(in.Booting)
	d.Booting = len(in.Booting)
	d.To, d.Demand = d.From, in.Demand.cores(d.From)
	d.Peak = max(d.Demand, in.History.highest().cores(d.From))
	now := in.Pack(Change{}, in.Demand, LimitToAdd())
	d.Capacity = now.CPUs
	if d.From > in.Spec.Max {
		d.Reason, d.Host, d.To = AboveMax, slices.Concat(in.Booting, in.removalOrder())[0].Name, d.From-1
		return d
	}
	unchanged := d
	if in.add(&d, now, false); d.Reason != None {
		return d
	}
	in.remove(&d)
	if now.fits() || (d.Reason != AtMin && d.Reason != Needed) {
		return d
	}
	d.Reason = Unsuitable
	d.Service = cmp.Or(append(slices.Sorted(maps.Keys(now.Unplaced)), now.Hot)...)
	if in.Demand.Services[d.Service].Reason == Bottleneck {
		d.Reason = Bottleneck
	} else if trial := unchanged; in.sizeExpired() {
		if in.add(&trial, now, true); trial.Reason != None {
			return trial
		}
	}
	return d
}

// sizeExpired reports whether the next machine may be larger than the last, which may have been a fallback
// for a type that was sold out.
func (in *Input) sizeExpired() bool {
	oneType := in.Spec.Hetzner != nil && len(in.Spec.Hetzner.ServerTypes) == 1
	trusted := ctxtime.Backoff(in.Status.SizeRepeats+1, firstSizeExpiry, lastSizeExpiry)
	return !oneType && !in.Status.SizedAt.IsZero() && in.Now.Sub(in.Status.SizedAt) >= trusted
}

// add adds machines for as long as they help, starting with those that are draining. It leaves the reason
// empty if none is needed. unsized is as in Change.
func (in *Input) add(d *Decision, before Packing, unsized bool) {
	change := Change{Unsized: unsized}
	for !before.fits() || d.To < in.Spec.Min {
		resumes := len(d.Resume) < len(in.Draining)
		if resumes {
			change.Resumed = append(change.Resumed, in.Draining[len(d.Resume)].Name)
		} else {
			change.Added++
		}
		after := in.Pack(change, in.Demand, LimitToAdd())
		reason, service := before.shortOf(after)
		if ahead := in.Demand.Services[service].Reason; ahead == Scheduled || ahead == Foreseen {
			reason = ahead
		}
		// The first machine shows how large the next ones will be.
		learning := (in.Status.CPUs == 0 || unsized) && d.Booting+d.Request > 0
		if d.To >= in.Spec.Min && (reason == None || learning) {
			return
		}
		d.Service = cmp.Or(d.Service, service)
		switch {
		case d.To >= in.Spec.Max, !resumes && in.Total+d.Request >= in.Spec.Max:
			d.Reason = cmp.Or(d.Reason, AtMax)
			return
		case resumes:
			d.Host = in.Draining[len(d.Resume)].Name
			d.Resume = change.Resumed
		case in.Now.Before(in.Status.Retry):
			d.Reason = cmp.Or(d.Reason, Backoff)
			d.Until = in.Status.Retry
			return
		case in.Status.Failures > 0 && d.Booting+d.Request > 0:
			// Machines that never join are billed too, so try one at a time.
			d.Reason = cmp.Or(d.Reason, Booting)
			return
		case in.Broken != "" && in.Status.Losses > 0 && in.Now.Sub(in.Status.LostAt) < lossMemory:
			// The replacement would probably break too.
			d.Reason, d.Host = cmp.Or(d.Reason, Draining), cmp.Or(d.Host, in.Broken)
			return
		default:
			d.Request++
		}
		d.Reason, d.To, before = cmp.Or(d.Reason, reason, BelowMin), d.To+1, after
	}
}

// remove chooses a machine to drain, or the reason to drain none.
func (in *Input) remove(d *Decision) {
	switch {
	case len(in.Booting) > 0:
		d.Reason = Booting
	case len(in.Draining) > 0:
		d.Reason = Draining
		d.Host = in.Draining[0].Name
	case d.From <= in.Spec.Min:
		d.Reason = AtMin
	case in.Unmeasured != "":
		d.Reason = MetricsMissing
		d.Host = in.Unmeasured
	case in.Deploying:
		d.Reason = Deploying
	default:
		m, start, needs := in.expendable()
		if needs != "" {
			d.Reason = Needed
			d.Service = needs
			return
		}
		observed := in.observedAt(m)
		switch d.Host = m.Name; {
		case in.Now.Before(observed):
			d.Reason = Observing
			d.Until = observed
		case m.Occupant != "":
			d.Reason = Occupied
			d.Service = m.Occupant
		case in.Now.Before(start):
			d.Reason = Paid
			d.Until = start
		default:
			d.Reason, d.To = Surplus, d.From-1
		}
	}
}

// expendable returns the first machine that the peaks fit without, with the time at which its drain may
// start, or else a service that needs all machines.
func (in *Input) expendable() (m Machine, start time.Time, service string) {
	if service = in.refutedBy(); service != "" {
		return Machine{}, time.Time{}, service
	}
	var needed []state.Host
	order := in.removalOrder()
	peaks := in.History.peaks
	for n, m := range order {
		h := m.Host
		if slices.ContainsFunc(needed, func(o state.Host) bool { return o.CPUs <= h.CPUs && maps.Equal(o.Labels, h.Labels) }) {
			continue
		}
		var reason Reason
		reason, service = in.shortWithout([]string{m.Name}, in.History.highest(), peaks[len(peaks)-1])
		if reason == None {
			// Checking all peaks pays only if the result can start a drain.
			if start = in.startOfDrains(order[n:]); m.Occupant == "" && !in.Now.Before(start) {
				reason, service = in.shortWithout([]string{m.Name}, peaks...)
			}
		}
		if reason == None {
			reason, service = in.jobWithout(m)
		}
		switch reason {
		case None:
			return m, start, ""
		case CPU:
			needed = append(needed, h)
		}
	}
	return Machine{}, time.Time{}, service
}

// shortWithout returns the shortage that the peaks would have without some machines, if any.
func (in *Input) shortWithout(machines []string, peaks ...peak) (reason Reason, service string) {
	for _, p := range peaks {
		d := p.withoutMachines(len(machines), in.Hosts-len(machines))
		if without := in.Pack(Change{Without: machines}, d, limitToRemove()); !without.fits() {
			if reason, service = without.shortOf(in.Pack(Change{}, p.Demand, limitToRemove())); reason != None {
				return reason, service
			}
			if in.neededAfterScaleIn(machines, d, p.Demand, without.Hot) {
				return CPU, without.Hot
			}
		}
	}
	return None, ""
}

// neededAfterScaleIn reports whether machines would be added back if a service carried its load with one instance
// less. Instances that are large for their hosts can pack equally well without the machines at one count, but not at the next.
func (in *Input) neededAfterScaleIn(machines []string, without, with Demand, service string) bool {
	need := with.Services[service]
	if need.Count--; need.Count < 1 {
		return false
	}
	without, with = without.clone(), with.clone()
	without.Services[service], with.Services[service] = need, need
	reason, _ := in.Pack(Change{Without: machines}, without, LimitToAdd()).shortOf(in.Pack(Change{}, with, LimitToAdd()))
	return reason == CPU
}

// jobWithout returns a scheduled job that would have no room without a machine, if any.
func (in *Input) jobWithout(m Machine) (reason Reason, service string) {
	if len(in.Jobs) == 0 {
		return None, ""
	}
	with := in.Pack(Change{}, in.Demand, limitToRemove())
	without := in.Pack(Change{Without: []string{m.Name}}, in.Demand, limitToRemove())
	for _, job := range in.Jobs {
		if with.JobFits[job] && !without.JobFits[job] {
			return NoRoom, job
		}
	}
	return None, ""
}

// removalOrder returns the serving machines, starting with those that can go soonest and most easily.
func (in *Input) removalOrder() []Machine {
	busy := func(m Machine) int { return min(1, len(m.Occupant)) }
	return slices.SortedFunc(slices.Values(in.Serving), func(a, b Machine) int {
		return cmp.Or(
			cmp.Compare(busy(a), busy(b)),
			in.drainAt(a).Compare(in.drainAt(b)),
			cmp.Compare(a.Instances, b.Instances),
			cmp.Compare(a.Name, b.Name),
		)
	})
}
