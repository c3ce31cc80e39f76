package state

import (
	"fmt"
	"slices"
	"time"

	"github.com/supervisord/supervisord/internal/state/stateformat"
)

// Rewind records that a service's data has gone back in time without a restore. It lasts
// until the data is replaced, or an operator accepts it.
type Rewind struct {
	Host  string    `json:"host"`
	Since time.Time `json:"since"`
	// Held keeps the service from running. Its standby or its archive has the newer data, and
	// every write would start a second history.
	Held bool `json:"held,omitempty"`
	// DataTime is the time of the last write in the older data, or zero if that is unknown. Served is the longest
	// that the service may have taken writes on that data before it was held.
	DataTime time.Time     `json:"data_time,omitzero"`
	Served   time.Duration `json:"served,omitempty"`
}

// HeldByRewind reports whether a service must not run because its data has gone back in time.
func (c Cluster) HeldByRewind(service string) bool {
	scale, _ := c.Scales.Get(service)
	return scale.Rewind.Held
}

// MarkDisk records a counter that a host has already stored on its disk.
type MarkDisk struct {
	Host string `json:"host"`
	Mark uint64 `json:"mark"`
	// Lost is set if the disk has gone back in time. It is the recorded mark, which the disk lacks.
	Lost uint64 `json:"lost,omitempty"`
}

func (cmd MarkDisk) apply(ch *change) error {
	h, err := ch.host(cmd.Host)
	if err != nil {
		return err
	}
	rewound := cmd.Mark < h.DiskMark
	if rewound && cmd.Lost != h.DiskMark {
		// A delayed proposal is no evidence.
		return refuse("the disk of %s has a later mark", h.Name)
	}
	h.DiskMark = cmd.Mark
	ch.Hosts = ch.Hosts.Put(h.Name, h)
	if rewound {
		ch.eachProject(func() { ch.rewindHost(h.Name) })
	}
	return nil
}

// rewindHost records the rewind of all data that the view's project has on a host.
func (ch *change) rewindHost(host string) {
	for home := range ch.Homes.Values() {
		s := ch.Spec.Services[home.Service]
		if !s.HasHome() {
			continue
		}
		p, _ := ch.Pairs.Get(s.Name)
		if p.Standby.Host == host {
			ch.leaveSync(&p, SeverityWarning, "the disk of "+host+" has gone back in time")
			ch.putPair(p)
		}
		if home.Host != host {
			continue
		}
		a, _ := ch.Archives.Get(s.Name)
		archived := slices.ContainsFunc(a.Chains, func(h Chain) bool { return h.Open() && h.InBuckets() && len(h.Bases) > 0 })
		replicated := p.Standby.Stage == StandbyBuilt && p.Standby.Host != host
		// A promotion has given up the old primary's data, and must finish.
		hasNewerCopy := (archived || replicated) && p.Switch.Phase != SwitchPromoting
		// The mark is not among the data. Since stateformat.Throughput, the host judges the data before its next start.
		ch.rewind(home, hasNewerCopy && (!ch.Supports(stateformat.Throughput) || p.Switch.Phase != ""))
	}
}

func (ch *change) rewind(home Home, hold bool) {
	scale, known := ch.Scales.Get(home.Service)
	if !known || scale.Rewind.Held {
		return
	}
	scale.Rewind = Rewind{Host: home.Host, Since: ch.now, Held: hold}
	for i := range ch.Replicas(home.Service) {
		if hold && i.Active() {
			if i.Phase != Assigned && ch.Supports(stateformat.Throughput) {
				scale.Rewind.Served = ch.now.Sub(i.PlacedAt)
			}
			ch.drain(i, "its data has gone back in time")
		}
	}
	ch.Scales = ch.Scales.Put(home.Service, scale)
}

// ReportRewind stops a database that is behind its WAL archive or, before its start, its standby.
type ReportRewind struct {
	Service string `json:"service"`
	Host    string `json:"host"`
	// Chain is the open chain that has the newer WAL.
	Chain string `json:"chain"`
	// Instance is set instead of Chain if the host has not started that instance. DataTime is as in Rewind.
	Instance string    `json:"instance,omitempty"`
	DataTime time.Time `json:"data_time,omitzero"`
}

func (cmd ReportRewind) apply(ch *change) error {
	if cmd.Instance != "" {
		return cmd.holdBeforeStart(ch)
	}
	home, _ := ch.Homes.Get(cmd.Service)
	a, _ := ch.Archives.Get(cmd.Service)
	if home.Host != cmd.Host || !slices.ContainsFunc(a.Chains, func(h Chain) bool { return h.ID == cmd.Chain && h.Open() }) {
		return refuse("the data or the archive of %s has changed", cmd.Service)
	}
	ch.rewind(home, true)
	return nil
}

func (cmd ReportRewind) holdBeforeStart(ch *change) error {
	i, _ := ch.Instances.Get(cmd.Instance)
	if i.Phase != Assigned || i.Host != cmd.Host || len(ch.KnownWALOf(cmd.Service)) == 0 {
		return refuse("the data or the copies of %s have changed", cmd.Service)
	}
	ch.rewind(Home{Service: cmd.Service, Host: cmd.Host}, true)
	scale, _ := ch.Scales.Get(cmd.Service)
	scale.Rewind.DataTime = cmd.DataTime
	ch.Scales = ch.Scales.Put(cmd.Service, scale)
	return nil
}

// AcceptRewind continues with data that has gone back in time. It deletes none of the newer data.
type AcceptRewind struct {
	Service string `json:"service"`
	By      string `json:"by"`
}

func (cmd AcceptRewind) apply(ch *change) error {
	scale, err := ch.scale(cmd.Service)
	if err != nil {
		return err
	}
	if scale.Rewind.Host == "" {
		return refuse("the data of %s has not gone back in time", cmd.Service)
	}
	ch.endRewind(cmd.Service)
	if !scale.Rewind.Held {
		return nil
	}
	why := cmd.By + " has accepted data that has gone back in time"
	ch.closeChains(cmd.Service, why)
	if p, paired := ch.Pairs.Get(cmd.Service); paired {
		ch.dropStandby(&p, why)
		// The new lineage keeps the standby's files from being overwritten by the next copy.
		p.Lineage = fmt.Sprint(ch.index)
		ch.putPair(p)
	}
	return nil
}

func (ch *change) endRewind(service string) {
	if scale, _ := ch.Scales.Get(service); scale.Rewind.Host != "" {
		scale.Rewind = Rewind{}
		ch.Scales = ch.Scales.Put(service, scale)
	}
}

// endRewindsBy follows a successful restore or recovery, whose data is old on purpose.
func (ch *change) endRewindsBy(t Task) {
	if !t.replacesData() || !ch.Supports(stateformat.Avoidance) {
		return
	}
	if t.Only == "" {
		ch.endRewind(t.Uses())
	}
	if isPoint(t.Backup) {
		// Two replays of one chain get the same timeline, so the second would seem to be behind the archive of the first.
		ch.closeChains(t.Uses(), "the database was restored to a point in time")
	}
	for home := range ch.Homes.Values() {
		spec := ch.For(home.Service).Spec
		storage := spec.DataOf(home.Service)
		if spec.Services[home.Service].isDatabase() {
			storage = spec.DatabaseStorage(home.Service)
		}
		kept := func(m Mount) bool { return !slices.ContainsFunc(t.Storage, m.containedIn) }
		if home.Host != t.Host || len(storage) == 0 || slices.ContainsFunc(storage, kept) {
			continue
		}
		ch.endRewind(home.Service)
		// Restored files keep their timeline, so the server would seem to be behind its archive.
		ch.closeChains(home.Service, "its files were restored from "+t.Backup)
	}
}

// KnownWAL is how far the WAL of a PostgreSQL primary has got, according to its archive or its standby. Both get
// only WAL that is on the primary's disk, so data that lacks it has gone back in time.
type KnownWAL struct {
	// System is PostgreSQL's system identifier, and Directory is the data directory in the container.
	System, Directory string
	// Timeline and SegmentSize are zero if they are unknown.
	Timeline    uint32
	SegmentSize int64
	End         LSN
}

// KnownWALOf returns what the sources from which a service's newer data could be recovered have of its WAL.
func (c Cluster) KnownWALOf(service string) (all []KnownWAL) {
	c = c.For(service)
	p, _ := c.Pairs.Get(service)
	if p.Switch.Phase != "" {
		return nil
	}
	a, _ := c.Archives.Get(service)
	for _, h := range a.Chains {
		if h.Open() && len(h.Bases) > 0 && !c.StorageChangedAfter(service, h) {
			all = append(all, KnownWAL{
				System: h.Source.System, Directory: h.Source.DataDir, SegmentSize: h.Source.SegmentSize,
				Timeline: max(h.Source.Timeline, h.LastTimeline().ID), End: h.Head().End,
			})
		}
	}
	if p.Standby.Stage == StandbyBuilt && c.Spec.DirectorySource(service, p.Origin.Directory) == p.Origin.Source {
		all = append(all, KnownWAL{System: p.Origin.System, Directory: p.Origin.Directory, End: LSN(p.Standby.Reached)})
	}
	return all
}

// StorageChangedAfter reports whether a service was given other storage after a chain's last transaction.
func (c Cluster) StorageChangedAfter(service string, h Chain) bool {
	return slices.ContainsFunc(c.storageOf(service), func(s Storage) bool { return s.Replaced.After(h.Head().Until) })
}
