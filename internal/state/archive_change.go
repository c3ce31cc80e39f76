package state

import (
	"slices"
	"time"

	"github.com/supervisord/supervisord/internal/state/stateformat"
)

// Events of continuous backups. Object is the chain or the base backup.
const (
	// EventChainClosed reports that archiving cannot continue where it left off, for Reason.
	EventChainClosed EventKind = "wal_chain_closed"
	// EventWALGap reports that archived WAL is missing or damaged.
	EventWALGap     EventKind = "wal_gap"
	EventBaseBackup EventKind = "base_backup_done"
)

// ReportArchiveServer records the status of a database server. Only the host with the
// service's data may report it.
type ReportArchiveServer struct {
	Service string        `json:"service"`
	Host    string        `json:"host"`
	Server  ArchiveServer `json:"server"`
}

// BeginChain adds a chain whose replication slot exists on Host.
type BeginChain struct {
	Service string `json:"service"`
	Host    string `json:"host"`
	Chain   Chain  `json:"chain"`
}

// CloseChain ends a chain. Its receiver uploads the remaining WAL and stops.
type CloseChain struct {
	Service string `json:"service"`
	Host    string `json:"host"`
	Chain   string `json:"chain"`
	// Reason is empty if the next chain has taken over without an interruption.
	Reason string `json:"reason,omitempty"`
}

// RecordWAL records the progress of a chain in one target.
type RecordWAL struct {
	Service string    `json:"service"`
	Chain   string    `json:"chain"`
	Copy    ChainCopy `json:"copy"`
	// Timeline is the ID of the chain's last timeline, as far as the uploader knows.
	Timeline uint32 `json:"timeline,omitempty"`
}

// RecordBase records the result of a base backup. If some targets lack the backup, both
// Base and Error are set.
type RecordBase struct {
	Service string      `json:"service"`
	Chain   string      `json:"chain"`
	Base    *BaseBackup `json:"base,omitempty"`
	Error   string      `json:"error,omitempty"`
}

// RecordReplay records what a replay of a chain has found.
type RecordReplay struct {
	Service string `json:"service"`
	Chain   string `json:"chain"`
	// Verified is the base backup that was restored. Damaged lists the base backups that
	// have no intact copy.
	Verified string   `json:"verified,omitempty"`
	Damaged  []string `json:"damaged,omitempty"`
	Gaps     []WALGap `json:"gaps,omitempty"`
}

// ExpireBases withdraws base backups from restores, so that their files can be removed. It
// is rejected while a task replays the archive.
type ExpireBases struct {
	Service string   `json:"service"`
	Chain   string   `json:"chain"`
	Bases   []string `json:"bases"`
}

// ForgetBases records that the files of expired base backups were removed, or the reason
// why not. A closed chain without base backups is forgotten too.
type ForgetBases struct {
	Service string   `json:"service"`
	Chain   string   `json:"chain"`
	Bases   []string `json:"bases,omitempty"`
	Error   string   `json:"error,omitempty"`
}

// maxChains limits the chains of a service, in case their files cannot be removed.
const maxChains = 1000

// checkHome rejects a former primary that has not yet seen its replacement.
func (ch *change) checkHome(service, host string) error {
	if home, has := ch.Homes.Get(service); has && home.Host != host {
		return refuse("the data of %s is on %s", service, home.Host)
	}
	return nil
}

// editChain calls edit with private copies of an archive and one of its chains, and stores
// them unless edit fails.
func (ch *change) editChain(service, id string, edit func(*Archive, *Chain) error) error {
	a, _ := ch.Archives.Get(service)
	k := slices.IndexFunc(a.Chains, func(h Chain) bool { return h.ID == id })
	if k < 0 {
		return refuse("%s has no WAL chain %s", service, id)
	}
	a.Chains = slices.Clone(a.Chains)
	h := &a.Chains[k]
	h.Copies, h.Bases, h.Gaps = slices.Clone(h.Copies), slices.Clone(h.Bases), slices.Clone(h.Gaps)
	if err := edit(&a, h); err != nil {
		return err
	}
	ch.Archives = ch.Archives.Put(service, a)
	return nil
}

func (cmd ReportArchiveServer) apply(ch *change) error {
	if err := ch.checkHome(cmd.Service, cmd.Host); err != nil {
		return err
	}
	a, _ := ch.Archives.Get(cmd.Service)
	a.Service = cmd.Service
	a.Server = cmd.Server
	ch.Archives = ch.Archives.Put(cmd.Service, a)
	return nil
}

func (cmd BeginChain) apply(ch *change) error {
	if err := ch.checkHome(cmd.Service, cmd.Host); err != nil {
		return err
	}
	a, _ := ch.Archives.Get(cmd.Service)
	switch h := cmd.Chain; {
	case ch.Spec.ContinuousOf(cmd.Service) == nil:
		return refuse("%s has no x-backup.continuous", cmd.Service)
	case h.ID == "" || len(h.Copies) == 0 || h.Source.SegmentSize <= 0:
		return refuse("a WAL chain requires an ID, a target and a segment size")
	case slices.ContainsFunc(a.Chains, func(old Chain) bool { return old.ID == h.ID }):
		return refuse("WAL chain %s exists", h.ID)
	case ch.InPool(h.Receiver):
		return refuse("pool host %s cannot receive WAL", h.Receiver)
	case len(a.Chains) >= maxChains:
		return refuse("%s has %d WAL chains", cmd.Service, maxChains)
	}
	h := cmd.Chain
	if h.Began = ch.now; ch.Supports(stateformat.DataFacts) {
		h.identify(ch.Spec, cmd.Service)
	}
	a.Service, a.Chains, a.Base = cmd.Service, append(slices.Clone(a.Chains), h), Streak{}
	ch.Archives = ch.Archives.Put(cmd.Service, a)
	return nil
}

func (cmd CloseChain) apply(ch *change) error {
	if err := ch.checkHome(cmd.Service, cmd.Host); err != nil {
		return err
	}
	return ch.editChain(cmd.Service, cmd.Chain, func(_ *Archive, h *Chain) error {
		if !h.Open() {
			return nil
		}
		if h.Closed = ch.now; cmd.Reason != "" {
			ch.event(Event{Kind: EventChainClosed, Service: cmd.Service, Object: h.ID, Reason: cmd.Reason})
		}
		return nil
	})
}

func (cmd RecordWAL) apply(ch *change) error {
	return ch.editChain(cmd.Service, cmd.Chain, func(_ *Archive, h *Chain) error {
		k := slices.IndexFunc(h.Copies, func(c ChainCopy) bool { return c.Target == cmd.Copy.Target })
		if k < 0 || cmd.Copy.End < h.Copies[k].End {
			return refuse("WAL chain %s has no such target, or has progressed further", h.ID)
		}
		if h.Forked {
			return refuse("WAL chain %s is forked", h.ID)
		}
		if cmd.Timeline != h.LastTimeline().ID {
			return refuse("WAL chain %s has continued on another timeline", h.ID)
		}
		if ch.InFormerStore(cmd.Service, *h) {
			return refuse("WAL chain %s is stored at %s", h.ID, h.Store)
		}
		head := h.Head()
		if head.End != 0 && cmd.Copy.Start > head.End {
			ch.addGap(cmd.Service, h, WALGap{From: head.End, To: cmd.Copy.Start, After: head.Until})
		}
		if h.Copies[k] = cmd.Copy; cmd.Copy.End > head.End && !cmd.Copy.Until.Equal(head.Until) {
			ch.followWAL(cmd.Service, h)
		}
		return nil
	})
}

func (ch *change) addGap(service string, h *Chain, g WALGap) {
	if slices.ContainsFunc(h.Gaps, func(old WALGap) bool { return old.From == g.From && old.To == g.To }) {
		return
	}
	h.Gaps = append(h.Gaps, g)
	ch.event(Event{Kind: EventWALGap, Service: service, Object: h.ID, Detail: g.From.String() + " to " + g.To.String()})
}

func (cmd RecordBase) apply(ch *change) error {
	return ch.editChain(cmd.Service, cmd.Chain, func(a *Archive, h *Chain) error {
		if b := cmd.Base; b != nil {
			if slices.ContainsFunc(h.Bases, func(old BaseBackup) bool { return old.ID == b.ID }) {
				return nil
			}
			base := *b
			base.Damaged = b.Damaged || b.End > h.TimelineEnd(b.Timeline)
			base.Absent = ch.InFormerStore(cmd.Service, *h)
			h.Bases = append(h.Bases, base)
			ch.event(Event{Kind: EventBaseBackup, Service: cmd.Service, Object: b.ID, Bytes: b.Proof.Size})
		}
		a.Base = a.Base.after(ch.now, cmd.Error)
		return nil
	})
}

// after returns the streak after an attempt, which succeeded if reason is empty.
func (s Streak) after(now time.Time, reason string) Streak {
	if reason == "" {
		return Streak{}
	}
	return s.failed(now, reason)
}

func (cmd RecordReplay) apply(ch *change) error {
	return ch.editChain(cmd.Service, cmd.Chain, func(_ *Archive, h *Chain) error {
		for k, b := range h.Bases {
			h.Bases[k].Verified = b.Verified || b.ID == cmd.Verified
			h.Bases[k].Damaged = b.Damaged || slices.Contains(cmd.Damaged, b.ID)
		}
		for _, g := range cmd.Gaps {
			ch.addGap(cmd.Service, h, g)
		}
		return nil
	})
}

func (cmd ExpireBases) apply(ch *change) error {
	if t, _ := ch.Tasks.Get(cmd.Service); isPoint(t.Backup) {
		return refuse("a %s of %s is in progress (%s)", t.Kind, t.Service, t.ID)
	}
	return ch.editChain(cmd.Service, cmd.Chain, func(_ *Archive, h *Chain) error {
		for k, b := range h.Bases {
			h.Bases[k].Expired = b.Expired || slices.Contains(cmd.Bases, b.ID)
		}
		return nil
	})
}

func (cmd ForgetBases) apply(ch *change) error {
	return ch.editChain(cmd.Service, cmd.Chain, func(a *Archive, h *Chain) error {
		if a.Prune = a.Prune.after(ch.now, cmd.Error); cmd.Error != "" {
			return nil
		}
		h.Bases = slices.DeleteFunc(h.Bases, func(b BaseBackup) bool { return b.Expired && slices.Contains(cmd.Bases, b.ID) })
		switch {
		case len(h.Bases) > 0:
			floor := h.Source.SegmentStart(h.Bases[0].Start)
			h.Gaps = slices.DeleteFunc(h.Gaps, func(g WALGap) bool { return g.To <= floor })
		case !h.Open():
			a.Chains = slices.DeleteFunc(a.Chains, func(old Chain) bool { return old.ID == cmd.Chain })
		}
		return nil
	})
}

// replayTested records the result of a restore test of a continuous backup.
func (cmd FinishTask) replayTested(ch *change, t Task) {
	e := t.event(EventRestoreTestFailed)
	e.Reason = cmd.Error
	e.Damaged = cmd.Damaged
	a, _ := ch.Archives.Get(t.Service)
	if a.Service, a.Test = t.Service, a.Test.after(ch.now, cmd.Error); cmd.Error == "" {
		a.Tested = ch.now
		e.Kind = EventRestoreTestPassed
		e.Detail = cmd.Detail
	}
	a.Test.Needs = cmd.Needs
	ch.Archives = ch.Archives.Put(t.Service, a)
	ch.event(e)
}

// setBack shifts the cluster times in an archive. The times of transactions stay as the WAL has them.
func (a Archive) setBack(s shift) Archive {
	a.Tested, a.Base, a.Test, a.Prune = shiftedOne(s, a.Tested), shiftedOne(s, a.Base), shiftedOne(s, a.Test), shiftedOne(s, a.Prune)
	a.Chains = slices.Clone(a.Chains)
	for k, h := range a.Chains {
		a.Chains[k].Began = shiftedOne(s, h.Began)
		a.Chains[k].Closed = shiftedOne(s, h.Closed)
	}
	return a
}
