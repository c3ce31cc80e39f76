package pitr

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/supervisord/supervisord/internal/data/postgres"
	"github.com/supervisord/supervisord/internal/data/tunnel"
	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/state"
)

// The functions in this file are pure.

// primary returns the ready instance on the host with a service's data.
func primary(c state.Cluster, service string) (state.Instance, bool) {
	home := c.HomeOf(c.For(service).Spec.Services[service])
	for i := range c.Replicas(service) {
		if i.Phase == state.Ready && i.Container != "" && (home == "" || i.Host == home) {
			return i, true
		}
	}
	return state.Instance{}, false
}

func tunnelName(service string) string { return "wal-" + service }

// receiverBatch keeps a receiver on the database's host from syncing the same disk again for each
// commit. The delay risks no data, because the slot retains the WAL on that host meanwhile.
const receiverBatch = 20 * time.Millisecond

// Tunnels returns the tunnels from the receivers to their databases.
func Tunnels(c state.Cluster) (all []tunnel.Tunnel) {
	for a := range c.Archives.Values() {
		c := c.For(a.Service)
		s := c.Spec.Services[a.Service]
		scale, _ := c.Scales.Get(a.Service)
		stopped := scale.Wanted() == 0 && len(slices.Collect(c.Replicas(a.Service))) == 0
		if c.Spec.ContinuousOf(a.Service) == nil || stopped {
			continue
		}
		u := tunnel.Tunnel{Name: tunnelName(a.Service), Host: c.HomeOf(s), Service: a.Service, Port: postgres.Port(s)}
		u.Batch = receiverBatch
		// A stopping instance still sends its last WAL.
		for i := range c.Replicas(a.Service) {
			onHost := u.Host == "" || i.Host == u.Host
			preferred := i.Phase == state.Ready || (u.Instance == "" && i.Container != "")
			if onHost && preferred {
				u.Host = i.Host
				u.Instance = i.ID
			}
		}
		for _, h := range a.Chains {
			if u.From = h.Receiver; h.Open() && !slices.Contains(all, u) {
				all = append(all, u)
			}
		}
	}
	return all
}

// targetsOf returns the targets of the archive: the buckets or, if there are none, the
// directories. The receiver's directories would be of no use to the other hosts.
func targetsOf(b *state.Backup) []string {
	return slices.DeleteFunc(slices.Clone(b.To), func(t string) bool { return b.HasRemoteTarget() && !strings.HasPrefix(t, "s3://") })
}

// configured reports whether the compose file lists a target for a service.
func configured(c state.Cluster, service, target string) bool {
	b := c.For(service).Spec.BackupOf(service)
	return b != nil && slices.Contains(b.To, target)
}

// receiverFor returns the host that should stream a service's WAL. It prefers the current
// receiver, then a host that no switch would give the primary, then the standby's host.
func receiverFor(c state.Cluster, s state.Service, home, current string) string {
	self, _ := c.Hosts.Get(home)
	_, reachable := plan.Gateway(self)
	named := slices.ContainsFunc(s.Container.Networks, func(a state.Attachment) bool { return len(a.Aliases) > 0 })
	if !reachable || !named || !s.Backup.HasRemoteTarget() {
		return home
	}
	best := home
	pair, _ := c.Pairs.Get(s.Name)
	for _, h := range c.PermanentHosts() {
		// The receiver runs the database's image.
		fit := h.Name != home && !h.IsLost() && !h.Draining && h.Platform == self.Platform
		preferred := best == home || h.Name == current || (best == pair.Standby.Host && best != current)
		if fit && preferred {
			best = h.Name
		}
	}
	return best
}

// BrokenBy returns the reason why a chain cannot continue on a server, or "" if it can. The slot
// holds the WAL for a receiver whose host is lost.
func BrokenBy(c state.Cluster, h state.Chain, f postgres.Status, limit int64) string {
	slot, exists := f.Slots.Get(SlotName(h.ID))
	_, known := c.Hosts.Get(h.Receiver)
	switch {
	case f.System != h.Source.System:
		return "the database was initialized again"
	case f.Timeline != currentSource(h).Timeline:
		return fmt.Sprintf("the database continues on timeline %d after a restore or a promotion", f.Timeline)
	case state.LSN(f.Position) < h.Head().End:
		return "the database is at an earlier position than the archive"
	case !exists:
		return "its replication slot is gone"
	case slot.Lost || slot.Retained > limit:
		return "more WAL was waiting than x-backup.continuous.buffer allows"
	case !known:
		return "the host of its receiver, " + h.Receiver + ", was removed"
	}
	return ""
}

// Sizes of the buffer.
const (
	// minSegments is the smallest buffer in which a receiver can work.
	minSegments = 4
	// freeShare is the divisor of the free space that limits the buffer.
	freeShare = 4
)

// bufferLimit returns how many bytes of WAL may wait on a disk that holds used bytes of it.
func bufferLimit(buffer, free, used, segmentSize int64) int64 {
	return max(min(buffer, (free+used)/freeShare), minSegments*segmentSize)
}

// minWALPerBase is the least amount of WAL that causes an early base backup.
const minWALPerBase = 1 << 30

// BaseDue reports whether an open chain needs a base backup.
func BaseDue(a state.Archive, h state.Chain, every time.Duration, now time.Time) bool {
	head := h.Head()
	// A backup that starts before the receiver would lack its first WAL.
	if head.End == 0 || head.Error != "" || (a.Base.Count > 0 && now.Before(a.Base.Retry)) {
		return false
	}
	if len(h.Bases) == 0 || a.Base.Count > 0 {
		return true
	}
	b := h.Bases[len(h.Bases)-1]
	_, cut := h.GapAfter(b)
	// A target that has skipped WAL needs a base backup from after the skip.
	skipped := slices.ContainsFunc(h.Copies, func(c state.ChainCopy) bool { return c.Error == "" && c.Start > h.Source.SegmentStart(b.Start) })
	heavy := head.End > b.End && int64(head.End-b.End) > max(b.Proof.DumpSize, minWALPerBase)
	// After the server's clock was set back, the backup seems to be from the future.
	ahead := head.End > b.End && b.Ended.Sub(head.Until) > 5*time.Minute
	return cut || skipped || heavy || ahead || b.Damaged || b.Absent || now.Sub(b.Ended) >= every
}

// walFloor returns the position before which no remaining base backup needs WAL.
func walFloor(h state.Chain) state.LSN {
	floor := ^state.LSN(0)
	needed := false
	for _, b := range h.Bases {
		if !b.Expired {
			floor = min(floor, h.Source.SegmentStart(b.Start))
			needed = true
		}
	}
	if !needed && h.Open() {
		// A base backup may be in progress.
		return 0
	}
	return floor
}

// settled reports whether nothing will be uploaded to a closed chain anymore.
func settled(c state.Cluster, h state.Chain) bool {
	receiver, known := c.Hosts.Get(h.Receiver)
	return !h.Open() && (!known || receiver.IsLost() || slices.ContainsFunc(h.Copies, func(c state.ChainCopy) bool { return c.Complete }))
}
