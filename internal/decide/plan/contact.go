package plan

import (
	"fmt"
	"slices"
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

// DefaultGrace is how long a host may be out of contact before its instances
// are replaced elsewhere.
const DefaultGrace = 10 * time.Second

// Clock is a host's clock skew from cluster time.
type Clock struct {
	// Ahead is the skew, negative if the clock is behind. Since is when the
	// skew started.
	Ahead time.Duration
	Since time.Time
}

// minSkewDuration is how long clocks must differ from cluster time before it follows
// them, because a clock that jumps is often corrected soon.
const minSkewDuration = 5 * time.Minute

// correctTime adjusts the cluster time if more than half of the hosts' clocks
// have differed from it in the same direction for minSkewDuration.
func correctTime(d *draft) {
	var all []time.Duration
	for h := range d.Cluster.Hosts.Values() {
		c := d.Clocks[h.Name]
		if h.IsLost() || d.Now.Sub(c.Since) < minSkewDuration {
			c.Ahead = 0
		}
		all = append(all, c.Ahead)
	}
	if len(all) == 0 {
		return
	}
	slices.Sort(all)
	// A majority is at least as far ahead as the lower median, or as far behind
	// as the upper median.
	by := max(0, all[(len(all)-1)/2]) + min(0, all[len(all)/2])
	if by.Abs() > state.MaxSkew {
		d.do(state.CorrectTime{By: by.Round(time.Millisecond)}, fmt.Sprintf("most clocks have differed from it for %s", minSkewDuration))
	}
}

// checkContact marks hosts as lost after the grace period without contact, and as
// returned once contact resumes. Time in which the leader itself has stalled does not count.
func checkContact(d *draft) {
	if d.Contact == nil {
		return
	}
	grace := d.Grace
	if doubtsItself(d) {
		grace *= selfDoubtFactor
	}
	for h := range d.Cluster.Hosts.Values() {
		last, known := d.Contact[h.Name]
		if !known {
			// This host is not being monitored yet.
			continue
		}
		silent := d.Now.Sub(last)
		due := d.Observation.stalls.after(last, grace)
		switch {
		case h.IsLost() && silent < d.Grace:
			d.do(state.HostReturned{Name: h.Name}, "it is in contact")
		case !h.IsLost() && !d.Now.Before(due):
			d.do(state.LoseHost{Name: h.Name, Why: fmt.Sprintf("no contact for %s", silent.Round(100*time.Millisecond))}, "no contact")
		case !h.IsLost():
			d.wake(due)
		}
	}
	endSilentRuns(d)
}

// selfDoubtFactor multiplies the grace period while the leader doubts itself.
const selfDoubtFactor = 3

// doubtsItself reports whether most permanent hosts have fallen silent, together or in turn. The
// leader would have lost its majority if they were down, so the fault is probably its own.
func doubtsItself(d *draft) bool {
	permanent := 0
	silent := 0
	for h := range d.Cluster.Hosts.Values() {
		if d.Cluster.InPool(h.Name) {
			continue
		}
		permanent++
		last, known := d.Contact[h.Name]
		longGone := h.IsLost() && d.Now.Sub(h.Lost) >= selfDoubtFactor*d.Grace
		if known && !longGone && d.Now.Sub(last) >= min(reportOverdue, d.Grace) {
			silent++
		}
	}
	return 2*silent > permanent
}

// silentRunGrace is how long the run of a scheduled job waits for its lost host. A migration waits
// without a limit, because a second run could damage the schema.
const silentRunGrace = 2 * time.Minute

// endSilentRuns fails the runs of scheduled jobs whose host stays lost, so that the schedule continues.
// A job whose data is on that host cannot run elsewhere, so its run waits.
func endSilentRuns(d *draft) {
	for i := range d.Cluster.Instances.Values() {
		if i.Role != state.RoleJob || !i.Active() || !d.Cluster.OnLostHost(i) || !definitionOf(d.Cluster, i).Scheduled() {
			continue
		}
		if d.Cluster.HoldsData(i) || d.Cluster.HomeOf(serviceOf(d.Cluster, i.Service)) == i.Host {
			continue
		}
		h, _ := d.Cluster.Hosts.Get(i.Host)
		if until := h.Lost.Add(silentRunGrace); d.Now.Before(until) {
			d.wake(until)
		} else {
			d.do(state.Fail{ID: i.ID, Reason: "its host " + h.Name + " is lost"}, "no contact")
		}
	}
}
