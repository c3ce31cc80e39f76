package state

import (
	"cmp"
	"maps"
	"regexp"
	"slices"
	"time"
)

// Ledger distinguishes the backups of a service that this cluster started from the backups of another
// copy of its state. A copy has the same cluster ID and signing key, so only the state can tell them
// apart: a host commits the ID of a backup before it writes any file.
type Ledger struct {
	Service string `json:"service"`
	// Claimed lists the backups that were started after Since, oldest first. Files from
	// before Since are evidence of nothing.
	Since   time.Time `json:"since"`
	Claimed []string  `json:"claimed,omitempty"`
	// Accepted lists the backups that are treated as older than Since, although their IDs
	// have a later time, because a clock was wrong.
	Accepted []string `json:"accepted,omitempty"`
	// Machines maps a Raft server ID to the fingerprint of the machine that it runs on.
	Machines map[string]string `json:"machines,omitempty"`
	// Found is the time of the first evidence of another copy of the state, or zero.
	Found time.Time `json:"found,omitzero"`
	// Unknown has the newest files that the state does not know, newest first.
	Unknown []UnknownFile `json:"unknown,omitempty"`
	// Copied is a host whose state directory has appeared on another machine.
	Copied string `json:"copied,omitempty"`
}

// UnknownFile is a backup or WAL that has the cluster's signature, but that this state did not write.
type UnknownFile struct {
	Target string `json:"target"`
	// ID names a backup. Archive is set if that is a base backup, or if the file is WAL.
	ID      string `json:"id,omitempty"`
	Archive bool   `json:"archive,omitempty"`
	// Chain is the chain to which WAL was added.
	Chain string `json:"chain,omitempty"`
	// At is the start of the backup, or the time of the last transaction in the WAL.
	At time.Time `json:"at,omitzero"`
	// Signer is the public key that verifies the file.
	Signer string `json:"signer"`
}

const (
	// maxClaimed and maxUnknown limit the lists of a Ledger.
	maxClaimed = 50
	maxUnknown = 20
)

var idTime = regexp.MustCompile(`(\d{8})[-_](\d{6})[-_][0-9a-f]+$`)

// BackupTime returns the time in the ID of a backup or base backup, or zero if it has none.
func BackupTime(id string) time.Time {
	if parts := idTime.FindStringSubmatch(id); parts != nil {
		if at, err := time.Parse("20060102150405", parts[1]+parts[2]); err == nil {
			return at
		}
	}
	return time.Time{}
}

// Unreconciled reports whether there is evidence of another copy of the state. The state may
// then be the stale one, so nothing may be deleted from any target.
func (c Cluster) Unreconciled() bool {
	for l := range c.Ledgers.Values() {
		if !l.Found.IsZero() {
			return true
		}
	}
	return false
}

// Explains reports whether the state accounts for the files of a backup or base backup.
func (c Cluster) Explains(service, id string) bool {
	l, kept := c.Ledgers.Get(service)
	if !kept || !BackupTime(id).After(l.Since) || slices.Contains(l.Claimed, id) || slices.Contains(l.Accepted, id) {
		return true
	}
	_, recorded := c.Backups.Get(BackupKey(service, id))
	a, _ := c.Archives.Get(service)
	return recorded || slices.ContainsFunc(a.Chains, func(h Chain) bool {
		return slices.ContainsFunc(h.Bases, func(b BaseBackup) bool { return b.ID == id })
	})
}

// advance moves Since forward, and stops tracking the given backups.
func (l Ledger) advance(since time.Time, ids ...string) Ledger {
	if since.After(l.Since) {
		l.Since = since
	}
	l.Accepted = slices.DeleteFunc(slices.Concat(l.Accepted, ids), func(id string) bool { return !BackupTime(id).After(l.Since) })
	return l
}

// ledger returns the ledger of a service, which starts now if there is none.
func (ch *change) ledger(service string) Ledger {
	if l, kept := ch.Ledgers.Get(service); kept {
		return l
	}
	return Ledger{Service: service, Since: ch.now}
}

// ClaimBackup records that a host is about to write a backup or base backup. Without an ID,
// it only starts the service's ledger and records the machine.
type ClaimBackup struct {
	Service string `json:"service"`
	ID      string `json:"id,omitempty"`
	Host    string `json:"host"`
	// Machine is the fingerprint of the host's machine, or empty if it has none.
	Machine string `json:"machine,omitempty"`
}

// In reports whether the command would change nothing.
func (cmd ClaimBackup) In(c Cluster) bool {
	l, kept := c.Ledgers.Get(cmd.Service)
	h, _ := c.Hosts.Get(cmd.Host)
	claimed := cmd.ID == "" || slices.Contains(l.Claimed, cmd.ID)
	machineRecorded := cmd.Machine == "" || l.Machines[h.Server] == cmd.Machine
	return kept && claimed && machineRecorded
}

func (cmd ClaimBackup) apply(ch *change) error {
	h, err := ch.host(cmd.Host)
	if err != nil {
		return err
	}
	l := ch.ledger(cmd.Service)
	if was := l.Machines[h.Server]; cmd.Machine != "" && cmd.Machine != was {
		if was != "" {
			l.Found = cmp.Or(l.Found, ch.now)
			l.Copied = h.Name
		}
		machines := map[string]string{h.Server: cmd.Machine}
		for other := range ch.Hosts.Values() {
			if machine, known := l.Machines[other.Server]; known && other.Server != h.Server {
				machines[other.Server] = machine
			}
		}
		l.Machines = machines
	}
	if cmd.ID != "" && !slices.Contains(l.Claimed, cmd.ID) {
		l.Claimed = append(slices.Clone(l.Claimed), cmd.ID)
	}
	if len(l.Claimed) > maxClaimed {
		oldest := l.Claimed[0]
		l = l.advance(slices.MinFunc([]time.Time{BackupTime(oldest), ch.now}, time.Time.Compare), oldest)
		l.Claimed = l.Claimed[1:]
	}
	ch.Ledgers = ch.Ledgers.Put(cmd.Service, l)
	return nil
}

// ReportUnknownFiles records files that another copy of the state has written, and ends the
// chains to which it has added WAL. It is rejected if the state explains all the files, as
// when the reporting host has not applied a claim yet.
type ReportUnknownFiles struct {
	Service string        `json:"service"`
	Files   []UnknownFile `json:"files"`
}

// Merged returns the ledger's unknown files with more added.
func (l Ledger) Merged(files []UnknownFile) []UnknownFile {
	byName := map[string]UnknownFile{}
	for _, f := range slices.Concat(files, l.Unknown) {
		byName[f.ID+"/"+f.Chain] = f
	}
	all := slices.SortedFunc(maps.Values(byName), func(a, b UnknownFile) int {
		return cmp.Or(b.At.Compare(a.At), cmp.Compare(a.ID, b.ID), cmp.Compare(a.Chain, b.Chain))
	})
	return all[:min(len(all), maxUnknown)]
}

func (cmd ReportUnknownFiles) apply(ch *change) error {
	var unknown []UnknownFile
	for _, f := range cmd.Files {
		unknownBackup := f.Chain == "" && !ch.Explains(cmd.Service, f.ID)
		unknownChain := f.Chain != "" && ch.forkChain(cmd.Service, f.Chain) == nil
		if unknownBackup || unknownChain {
			unknown = append(unknown, f)
		}
	}
	if len(unknown) == 0 {
		return refuse("the state knows these files of %s", cmd.Service)
	}
	l := ch.ledger(cmd.Service)
	l.Found, l.Unknown = cmp.Or(l.Found, ch.now), l.Merged(unknown)
	ch.Ledgers = ch.Ledgers.Put(cmd.Service, l)
	return nil
}

// forkChain leaves a chain to the other copy of the state.
func (ch *change) forkChain(service, id string) error {
	return ch.editChain(service, id, func(_ *Archive, h *Chain) error {
		if h.Forked {
			return refuse("WAL chain %s is already forked", id)
		}
		if h.Forked = true; h.Open() {
			h.Closed = ch.now
			ch.event(Event{Kind: EventChainClosed, Service: service, Object: id, Reason: "the target has WAL that this cluster did not write"})
		}
		for k := range h.Copies {
			h.Copies[k].Complete = true
			h.Copies[k].Error = ""
		}
		return nil
	})
}

// ReconcileBackups declares this state the only one that uses the targets, so that deletions
// resume. The files that it does not know stay in the targets. A suspended host pool resumes too.
type ReconcileBackups struct {
	By string `json:"by"`
}

func (cmd ReconcileBackups) apply(ch *change) error {
	if cmd.By == "" {
		return refuse("a reconciliation must name the operator")
	}
	ch.Pool.Copied = ""
	if !ch.Unreconciled() {
		return nil
	}
	for l := range ch.Ledgers.Values() {
		// The other copy may have completed and recorded a backup that this one had claimed.
		ids := slices.Clone(l.Claimed)
		for _, f := range l.Unknown {
			ids = append(ids, f.ID)
		}
		l = l.advance(ch.now, ids...)
		l.Claimed = nil
		l.Found = time.Time{}
		l.Unknown = nil
		l.Copied = ""
		ch.Ledgers = ch.Ledgers.Put(l.Service, l)
	}
	return nil
}

// setBack shifts the cluster times in a ledger. The times of files stay as their names have them.
func (l Ledger) setBack(s shift) Ledger {
	l.Since, l.Found = s.moved(l.Since), s.moved(l.Found)
	return l
}
