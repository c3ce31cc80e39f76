package state

import (
	"cmp"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/supervisord/supervisord/internal/state/stateformat"
)

// A bucket's URL does not identify its server, and files can vanish from a target. A copy that the
// active settings do not reach is absent: no restore relies on it, but only an operator removes its
// record, because the files may return.

// Store identifies the server that has the buckets.
func (s BackupSettings) Store() string {
	u, err := url.Parse(s.S3Endpoint)
	if err != nil || u.Host == "" {
		return cmp.Or(s.S3Endpoint, "AWS")
	}
	defaultPort := ":443"
	if u.Scheme == "http" {
		defaultPort = ":80"
	}
	return strings.TrimSuffix(strings.ToLower(u.Host), defaultPort) + strings.TrimRight(u.Path, "/")
}

// Unavailable reports whether all copies of the backup are absent.
func (r BackupRecord) Unavailable() bool { return len(r.Copies) == 0 && len(r.Absent) > 0 }

// Absence describes the first absent copy of the backup, as a clause. It is empty if there is none.
func (r BackupRecord) Absence() string {
	if len(r.Absent) == 0 {
		return ""
	}
	target := slices.Min(slices.Collect(maps.Keys(r.Absent)))
	if store := r.Absent[target]; store != "" {
		return fmt.Sprintf("%s is in %s at the former endpoint %s", r.ID, target, store)
	}
	return fmt.Sprintf("%s is missing from %s", r.ID, target)
}

// absentFrom returns the record with one copy absent. store has that copy, or is empty if none does.
func (r BackupRecord) absentFrom(target, store string) BackupRecord {
	r.Copies = slices.DeleteFunc(slices.Clone(r.Copies), func(c string) bool { return c == target })
	absent := map[string]string{target: store}
	maps.Copy(absent, r.Absent)
	r.Absent = absent
	return r
}

// foundIn returns the record with an absent copy available again.
func (r BackupRecord) foundIn(target string) BackupRecord {
	r.Copies, r.Absent = append(slices.Clone(r.Copies), target), maps.Clone(r.Absent)
	if delete(r.Absent, target); len(r.Absent) == 0 {
		r.Absent = nil
	}
	return r
}

// afterSwitch returns the record after the active store has changed.
func (r BackupRecord) afterSwitch(was, is string) BackupRecord {
	for _, target := range r.Copies {
		if isBucket(target) {
			r = r.absentFrom(target, was)
		}
	}
	for _, target := range slices.Sorted(maps.Keys(r.Absent)) {
		if r.Absent[target] == is {
			r = r.foundIn(target)
		}
	}
	return r
}

// InFormerStore reports whether a chain of a service is in a store that the active settings do not name.
func (c Cluster) InFormerStore(service string, h Chain) bool {
	return h.InBuckets() && h.Store != "" && h.Store != c.BackupSettingsOf(service).Store()
}

// Encrypts reports whether the chain was started with these age public keys, as far as is recorded.
func (h Chain) Encrypts(to []string) bool { return h.Store == "" || sameKeys(h.Recipients, to) }

func sameKeys(a, b []string) bool {
	return slices.Equal(slices.Sorted(slices.Values(a)), slices.Sorted(slices.Values(b)))
}

// identify records the store and the keys that a spec gives to a chain.
func (h *Chain) identify(s Spec, service string) {
	if h.Store = s.Backup.Store(); s.BackupOf(service) != nil {
		h.Recipients = s.BackupOf(service).EncryptTo
	}
}

// editChains calls edit with a private copy of each chain of a service, and stores the results.
func (ch *change) editChains(service string, edit func(*Chain)) {
	a, _ := ch.Archives.Get(service)
	for _, h := range a.Chains {
		// The chain exists, and the edit cannot fail.
		_ = ch.editChain(service, h.ID, func(_ *Archive, h *Chain) error { edit(h); return nil })
	}
}

// storeChange returns the setting by which next stores a service's backups differently from old, or "".
func storeChange(old, next Spec, service string) string {
	was := old.BackupOf(service)
	is := next.BackupOf(service)
	switch {
	case is.HasRemoteTarget() && old.Backup.Store() != next.Backup.Store():
		return "the S3 endpoint"
	case was != nil && is != nil && !sameKeys(was.EncryptTo, is.EncryptTo):
		return "encrypt_to"
	}
	return ""
}

// followStore updates the backups and archives after the active spec has changed from old.
func (ch *change) followStore(old Spec) {
	if !ch.Supports(stateformat.DataFacts) {
		return
	}
	was := old.Backup.Store()
	is := ch.Spec.Backup.Store()
	for key, r := range ch.Backups.All() {
		if was != is && ch.Owns(r.Service) {
			ch.Backups = ch.Backups.Put(key, r.afterSwitch(was, is))
		}
	}
	for service := range ch.Archives.All() {
		if !ch.Owns(service) {
			continue
		}
		ch.editChains(service, func(h *Chain) {
			if h.Store == "" {
				h.identify(old, service)
			}
			if was != is && h.InBuckets() {
				ch.switchChain(service, h, is)
			}
		})
	}
	for _, name := range ch.Spec.BackedUp() {
		backups, _ := ch.stored(name)
		_, busy := ch.Tasks.Get(name)
		if setting := storeChange(old, ch.Spec, name); setting != "" && (backups || busy) {
			ch.wantBackup(name, setting+" has changed")
		}
	}
}

// switchChain ends a chain whose store is no longer the active one, or makes it available again.
func (ch *change) switchChain(service string, h *Chain, active string) {
	for k := range h.Bases {
		h.Bases[k].Absent = h.Store != active
	}
	for k := range h.Copies {
		h.Copies[k].Complete = true
		h.Copies[k].Error = ""
	}
	if h.Open() {
		h.Closed = ch.now
		ch.event(Event{Kind: EventChainClosed, Service: service, Object: h.ID, Reason: "the S3 endpoint has changed"})
	}
}

// wantBackup makes a backup due, without the backoff of earlier failures.
func (ch *change) wantBackup(service, why string) {
	line, _ := ch.BackupLines.Get(service)
	if line.Service, line.Wanted = service, why; line.Backup.Count > 0 {
		line.Backup.Retry = ch.now
	}
	ch.BackupLines = ch.BackupLines.Put(service, line)
}

// storeWarnings returns a warning for each service whose earlier backups need the settings of old.
func (c Cluster) storeWarnings(old Spec) (warnings []string) {
	for _, name := range c.Spec.BackedUp() {
		setting := storeChange(old, c.Spec, name)
		if backups, bases := c.stored(name); setting == "" || (!backups && !bases) {
			continue
		}
		effect := "earlier backups still need their own key in age_identity_file"
		if setting != "encrypt_to" {
			effect = fmt.Sprintf("backups that only %s has cannot be restored until you copy them to %s or revert the change",
				old.Backup.Store(), c.Spec.Backup.Store())
		}
		warnings = append(warnings, fmt.Sprintf("%s: %s has changed, so %s; a new backup starts now", name, setting, effect))
	}
	return warnings
}

// ReportBackups records what a complete listing of one target shows about the recorded backups.
type ReportBackups struct {
	Service string `json:"service"`
	Target  string `json:"target"`
	// Store is the store that was listed. The command is rejected if another one is active.
	Store string `json:"store"`
	// Missing lists the backups that the target lacks, and Found has those whose manifests were read.
	Missing []string      `json:"missing,omitempty"`
	Found   []FoundBackup `json:"found,omitempty"`
}

// FoundBackup is a backup whose manifest matches its record, with the times in that manifest.
type FoundBackup struct {
	ID    string    `json:"id"`
	Began time.Time `json:"began"`
	Ended time.Time `json:"ended"`
}

func (ch *change) checkStore(store string) error {
	if active := ch.Spec.Backup.Store(); store != active {
		return refuse("the backups are now stored at %s, not at %s", active, store)
	}
	return nil
}

func (cmd ReportBackups) apply(ch *change) error {
	if err := ch.checkStore(cmd.Store); err != nil {
		return err
	}
	task, _ := ch.Tasks.Get(cmd.Service)
	for _, id := range cmd.Missing {
		r, _ := ch.Backups.Get(BackupKey(cmd.Service, id))
		if pruned := task.Kind == TaskPrune && slices.Contains(task.Backups, id); !pruned && slices.Contains(r.Copies, cmd.Target) {
			r = r.absentFrom(cmd.Target, "")
			ch.Backups = ch.Backups.Put(BackupKey(cmd.Service, id), r)
			ch.wantBackup(cmd.Service, r.Absence())
		}
	}
	for _, f := range cmd.Found {
		r, known := ch.Backups.Get(BackupKey(cmd.Service, f.ID))
		if !known {
			continue
		}
		if _, absent := r.Absent[cmd.Target]; absent {
			r = r.foundIn(cmd.Target)
		}
		r.Began = f.Began
		r.Ended = f.Ended
		ch.Backups = ch.Backups.Put(BackupKey(cmd.Service, f.ID), r)
	}
	return nil
}

// ReportChainFiles records what complete listings of all targets show about a chain. It replaces
// the last such report.
type ReportChainFiles struct {
	Service string `json:"service"`
	Chain   string `json:"chain"`
	// Store is as in ReportBackups, and Timeline as in RecordWAL.
	Store    string `json:"store"`
	Timeline uint32 `json:"timeline,omitempty"`
	// Missing lists the base backups that no target has, and Gaps has the WAL that none has.
	Missing []string `json:"missing,omitempty"`
	Gaps    []WALGap `json:"gaps,omitempty"`
}

func (cmd ReportChainFiles) apply(ch *change) error {
	if err := ch.checkStore(cmd.Store); err != nil {
		return err
	}
	return ch.editChain(cmd.Service, cmd.Chain, func(_ *Archive, h *Chain) error {
		if cmd.Timeline != h.LastTimeline().ID {
			return refuse("WAL chain %s has continued on another timeline", h.ID)
		}
		if h.Store != "" {
			h.Store = cmd.Store
		}
		for k, b := range h.Bases {
			h.Bases[k].Absent = slices.Contains(cmd.Missing, b.ID)
		}
		h.Gaps = slices.DeleteFunc(h.Gaps, func(g WALGap) bool {
			return g.Absent && !slices.ContainsFunc(cmd.Gaps, func(still WALGap) bool { return still.From == g.From && still.To == g.To })
		})
		for _, g := range cmd.Gaps {
			g.Absent = true
			ch.addGap(cmd.Service, h, g)
		}
		return nil
	})
}

// giveUpAbsent stops waiting for the absent files of a service. It deletes none of them.
func (ch *change) giveUpAbsent(service string) {
	for key, r := range ch.Backups.Prefix(service + "/") {
		if r.Unavailable() {
			ch.Backups = ch.Backups.Delete(key)
		} else if len(r.Absent) > 0 {
			r.Absent = nil
			ch.Backups = ch.Backups.Put(key, r)
		}
	}
	ch.editChains(service, func(h *Chain) {
		for k, b := range h.Bases {
			h.Bases[k].Expired = b.Expired || b.Absent
		}
		for k := range h.Gaps {
			h.Gaps[k].Absent = false
		}
	})
}
