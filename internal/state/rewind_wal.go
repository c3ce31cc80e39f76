package state

import "slices"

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
