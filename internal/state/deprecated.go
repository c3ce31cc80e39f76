package state

// MountsSource reports whether the definition mounts m's volume or directory at
// any target.
//
// Deprecated: It ignores nested directories. Use Mount.Within or Spec.Needs.
func (c Container) MountsSource(m Mount) bool { return c.mountsExactly(m) }

// Touches reports whether a container with mount m can write to the storage, or would
// still see the old files after the storage has been replaced.
//
// Deprecated: Use Mount.Overlaps.
func (m Mount) Touches(storage Mount) bool { return m.affectedBySwap(storage) }

// BackupOwner returns the first service by name whose file backups include the storage,
// or "" if there is none.
//
// Deprecated: It ignores which host has the storage. Use Cluster.BackedUpBy.
func (s Spec) BackupOwner(storage Mount) string {
	return s.coverageByName("").owner(storage)
}
