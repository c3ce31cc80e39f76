package state

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/supervisord/supervisord/backup"
)

// Continuous is the x-backup.continuous key.
type Continuous struct {
	// Keep is how far back the database can be restored.
	Keep time.Duration `json:"keep"`
	// BaseEvery is the longest interval between base backups.
	BaseEvery time.Duration `json:"base_every"`
	// Buffer is the most WAL, in bytes, that may wait on the database's disk, and again
	// on the receiver's. Each host also limits it to a quarter of its free space.
	Buffer int64 `json:"buffer"`
}

// ContinuousOf returns the continuous backup settings of a service, or nil if it has none.
func (s Spec) ContinuousOf(service string) *Continuous {
	if b := s.Services[service].Backup; b != nil {
		return b.Continuous
	}
	return nil
}

// LSN is a byte position in PostgreSQL's write-ahead log (WAL).
type LSN uint64

// String returns the position in PostgreSQL's notation.
func (l LSN) String() string { return fmt.Sprintf("%X/%X", uint64(l>>32), uint32(l)) }

// Archive is the continuous backup of one PostgreSQL service.
type Archive struct {
	Service string        `json:"service"`
	Server  ArchiveServer `json:"server,omitzero"`
	// Chains are ordered from oldest to newest.
	Chains []Chain `json:"chains,omitempty"`
	// Tested is the time of the last restore test that passed.
	Tested time.Time `json:"tested,omitzero"`
	// Base, Test and Prune are the failure streaks of base backups, restore tests and
	// the removal of expired files.
	Base  Streak `json:"base,omitzero"`
	Test  Streak `json:"test,omitzero"`
	Prune Streak `json:"prune,omitzero"`
}

// ArchiveServer is the status of the database server whose WAL is archived.
type ArchiveServer struct {
	// Installed means that the server may have a replication slot and a role to remove.
	// LimitsSlots means that supervisord has set max_slot_wal_keep_size.
	Installed   bool `json:"installed,omitempty"`
	LimitsSlots bool `json:"limits_slots,omitempty"`
	// Streaming reports whether a receiver is connected.
	Streaming bool `json:"streaming,omitempty"`
	// Error is the reason why the server cannot be archived.
	Error string `json:"error,omitempty"`
}

// Chain is the WAL of one history, as streamed by one receiver from one replication slot,
// with the base backups that it applies to. It follows a switch or a failover to the next
// timeline. Anything else that could interrupt or fork the WAL starts a new chain.
type Chain struct {
	ID     string      `json:"id"`
	Source ChainSource `json:"source"`
	// Timelines follow the timeline of Source, from oldest to newest.
	Timelines []Timeline `json:"timelines,omitempty"`
	// Receiver is the host that streams and uploads the WAL.
	Receiver string `json:"receiver"`
	// Signer is the public key that verifies the chain's files.
	Signer string    `json:"signer"`
	Began  time.Time `json:"began"`
	// Store and Recipients are the store and the age public keys that the chain was started with. Follows
	// is the BackupIndex of the newest backup whose data the chain has overtaken.
	Store      string   `json:"store,omitempty"`
	Recipients []string `json:"recipients,omitempty"`
	Follows    uint64   `json:"follows,omitempty"`
	// Closed is zero while the chain has a replication slot.
	Closed time.Time `json:"closed,omitzero"`
	// Forked means that another copy of the state has continued the chain. Its files are never changed or
	// deleted again.
	Forked bool `json:"forked,omitempty"`
	// Copies has one entry for each target. The targets are all buckets, or all
	// directories on Receiver.
	Copies []ChainCopy `json:"copies"`
	// Bases are ordered from oldest to newest.
	Bases []BaseBackup `json:"bases,omitempty"`
	Gaps  []WALGap     `json:"gaps,omitempty"`
}

// ChainSource describes the server that a chain comes from.
type ChainSource struct {
	// System is PostgreSQL's system identifier, which initdb generates.
	System      string `json:"system"`
	Timeline    uint32 `json:"timeline"`
	SegmentSize int64  `json:"segment_size"`
	// DataDir is the data directory in the container, and Mount is the mount point that has it.
	DataDir string `json:"data_dir"`
	Mount   string `json:"mount"`
}

// SegmentStart returns the start of the WAL segment that has a position.
func (s ChainSource) SegmentStart(l LSN) LSN { return l - l%LSN(max(s.SegmentSize, 1)) }

// ChainCopy is the progress of a chain in one target.
type ChainCopy struct {
	Target string `json:"target"`
	// The target has all WAL from Start to End. Until is the time of the last
	// transaction in it, by the server's clock.
	Start LSN       `json:"start,omitempty"`
	End   LSN       `json:"end,omitempty"`
	Until time.Time `json:"until,omitzero"`
	// Flushed is the ID of the last task for which all received WAL was uploaded.
	// Complete means that the chain is closed and nothing remains to be uploaded.
	Flushed  string `json:"flushed,omitempty"`
	Complete bool   `json:"complete,omitempty"`
	// Error is the reason why the last attempt uploaded nothing.
	Error string `json:"error,omitempty"`
}

// BaseBackup is a copy of the data directory.
type BaseBackup struct {
	ID string `json:"id"`
	// The copy is consistent once the WAL from Start to End has been replayed. Ended is
	// the server's time at End.
	Start LSN       `json:"start"`
	End   LSN       `json:"end"`
	Ended time.Time `json:"ended"`
	// Timeline is the ID of the chain's last timeline at the start of the backup.
	Timeline uint32 `json:"timeline,omitempty"`
	// Copies lists the targets that have the backup.
	Copies []string     `json:"copies"`
	Proof  backup.Proof `json:"proof"`
	// Verified is set once the backup has passed a restore test.
	Verified bool `json:"verified,omitempty"`
	// Damaged means that no copy is intact, or that a failover has abandoned WAL that the backup
	// needs. Expired means that its files are being removed.
	Damaged bool `json:"damaged,omitempty"`
	Expired bool `json:"expired,omitempty"`
	// Absent means that no target lists the backup, or that it is in a former store.
	Absent bool `json:"absent,omitempty"`
}

// WALGap is a range of WAL that no target has intact.
type WALGap struct {
	From LSN `json:"from"`
	To   LSN `json:"to"`
	// After is the time of the last transaction before the gap.
	After time.Time `json:"after,omitzero"`
	// Absent means that the gap ends if the targets list its files again.
	Absent bool `json:"absent,omitempty"`
}

// Open reports whether the chain still grows.
func (h Chain) Open() bool { return h.Closed.IsZero() }

// Head returns the copy that has the newest WAL.
func (h Chain) Head() (head ChainCopy) {
	for _, c := range h.Copies {
		if head.Target == "" || c.End > head.End {
			head = c
		}
	}
	return head
}

// Targets returns the names of the chain's targets.
func (h Chain) Targets() (all []string) {
	for _, c := range h.Copies {
		all = append(all, c.Target)
	}
	return all
}

// InBuckets reports whether every host can read the chain.
func (h Chain) InBuckets() bool { return isBucket(h.Head().Target) }

// GapAfter returns the first gap that a replay from a base backup would meet.
func (h Chain) GapAfter(b BaseBackup) (first WALGap, found bool) {
	for _, g := range h.Gaps {
		if g.To > h.Source.SegmentStart(b.Start) && (!found || g.From < first.From) {
			first = g
			found = true
		}
	}
	return first, found
}

// Reach returns the time of the last transaction that can be replayed onto a base backup.
// It returns false if the backup cannot be restored, or cannot be restored yet.
func (h Chain) Reach(b BaseBackup) (until time.Time, ok bool) {
	head := h.Head()
	if g, found := h.GapAfter(b); found {
		head.End = g.From
		head.Until = g.After
	}
	return head.Until, !b.Damaged && !b.Expired && !b.Absent && head.End >= b.End && !head.Until.Before(b.Ended)
}

// Current returns the newest base backup from which all archived WAL can be replayed.
func (h Chain) Current() (BaseBackup, bool) {
	for _, b := range slices.Backward(h.Bases) {
		_, cut := h.GapAfter(b)
		if _, ok := h.Reach(b); ok && !cut {
			return b, true
		}
	}
	return BaseBackup{}, false
}

// Window is a period in which a database can be restored to any time, including both ends.
type Window struct {
	From time.Time `json:"from"`
	To   time.Time `json:"to"`
}

// Windows returns the periods that can be restored, in whole seconds, oldest first.
func (a Archive) Windows() (all []Window) {
	for _, h := range a.Chains {
		for _, b := range h.Bases {
			until, ok := h.Reach(b)
			// PostgreSQL can stop at a time only if a later transaction follows.
			w := Window{From: b.Ended.Add(time.Second - 1).Truncate(time.Second), To: until.Add(-1).Truncate(time.Second)}
			switch last := len(all) - 1; {
			case !ok || w.To.Before(w.From):
			case last < 0 || w.From.After(all[last].To.Add(time.Second)):
				all = append(all, w)
			case w.To.After(all[last].To):
				all[last].To = w.To
			}
		}
	}
	return all
}

// Point is a state of a database that a continuous backup can restore.
type Point struct {
	Service string
	// At is zero for the end of the archive.
	At time.Time
}

// ID returns a name that can be used like the ID of a backup: SERVICE@TIME or SERVICE@latest.
func (p Point) ID() string {
	if p.At.IsZero() {
		return p.Service + "@latest"
	}
	return p.Service + "@" + p.At.UTC().Format(time.RFC3339Nano)
}

// ParsePoint parses the result of Point.ID.
func ParsePoint(id string) (Point, bool) {
	service, when, ok := strings.Cut(id, "@")
	if !ok || when == "latest" {
		return Point{Service: service}, ok
	}
	at, err := time.Parse(time.RFC3339, when)
	return Point{Service: service, At: at}, err == nil && !at.IsZero()
}

func isPoint(id string) bool {
	_, ok := ParsePoint(id)
	return ok
}

// Starts returns the chain that has the given time, or the end of the archive if at is
// zero, and the base backups from which to replay it, newest first. An open chain also
// has the times up to now, whose WAL may not have been uploaded yet.
func (a Archive) Starts(at, now time.Time) (Chain, []BaseBackup) {
	for _, h := range slices.Backward(a.Chains) {
		var bases []BaseBackup
		for _, b := range slices.Backward(h.Bases) {
			until, ok := h.Reach(b)
			_, cut := h.GapAfter(b)
			awaited := h.Open() && !cut && !at.After(now)
			covers := !at.Before(b.Ended) && (at.Before(until) || awaited)
			if ok && (at.IsZero() || covers) {
				bases = append(bases, b)
			}
		}
		if len(bases) > 0 {
			return h, bases
		}
	}
	return Chain{}, nil
}

// clockSlack is how far the time of a point may be ahead of the state's last command.
const clockSlack = time.Hour

// pointRecord describes a point like a backup, or returns false if it cannot be restored.
func (c Cluster) pointRecord(p Point) (BackupRecord, bool) {
	a, _ := c.Archives.Get(p.Service)
	h, bases := a.Starts(p.At, c.Time.Add(clockSlack))
	if len(bases) == 0 {
		return BackupRecord{}, false
	}
	at := p.At
	if at.IsZero() {
		at, _ = h.Reach(bases[0])
	}
	proof := bases[0].Proof
	return BackupRecord{
		ID: p.ID(), Service: p.Service, Engine: "postgres", Host: h.Receiver, Began: at, Ended: at, Size: proof.Size, DumpSize: proof.DumpSize,
		Copies: h.Targets(), Encrypted: len(proof.Recipients) > 0, Signer: h.Signer, By: "continuous",
	}, true
}
