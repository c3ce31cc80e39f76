package api

import (
	"slices"
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

// ContinuousBackup is the status of a service's continuous backup.
type ContinuousBackup struct {
	Service string `json:"service"`
	// Enabled is false if x-backup.continuous was removed. The archive can still be restored.
	Enabled bool `json:"enabled"`
	// Windows lists the periods in which any time can be restored, oldest first.
	Windows []state.Window `json:"windows"`
	// Latest describes the end of the archive like a backup. Its start time is the time of
	// the last transaction. It is omitted if nothing can be restored.
	Latest *Backup `json:"latest,omitempty"`
	// Follows is the ID of the newest backup whose data is older than Latest. Times cannot show that
	// if a clock was wrong.
	Follows string `json:"follows,omitempty"`
	// ExposureSeconds is the age of that transaction, which is how much would be lost if
	// only the targets were left. It is omitted if nothing can be restored.
	ExposureSeconds *float64 `json:"exposure_seconds,omitempty"`
	// Receiver is the host that receives the WAL, and Streaming reports whether it is
	// connected. If OffHost is set, it also has the transactions that await their upload,
	// and a recovery from the loss of the database's host includes them.
	Receiver  string `json:"receiver,omitempty"`
	Streaming bool   `json:"streaming"`
	OffHost   bool   `json:"off_host"`
	// BaseBackups counts the base backups, and LastBaseBackup is the time of the newest.
	BaseBackups    int       `json:"base_backups"`
	LastBaseBackup time.Time `json:"last_base_backup,omitzero"`
	// Tested is the time of the last restore test that passed.
	Tested time.Time `json:"tested,omitzero"`
	// Problem describes the most serious problem, or is empty if there is none.
	Problem string `json:"problem,omitempty"`
}

// continuousBackup returns nil unless a service has or had a continuous backup.
func (v view) continuousBackup(name string) *ContinuousBackup {
	v = v.forService(name)
	a, _ := v.Archives.Get(name)
	out := &ContinuousBackup{Service: name, Enabled: v.Spec.ContinuousOf(name) != nil, Windows: append([]state.Window{}, a.Windows()...), Tested: a.Tested}
	if !out.Enabled && len(out.Windows) == 0 {
		return nil
	}
	if r, ok := v.FindBackup(state.Point{Service: name}.ID()); ok {
		latest := v.backupOf(r)
		seconds := max(v.now.Sub(r.Began).Seconds(), 0)
		out.Latest = &latest
		out.ExposureSeconds = &seconds
		all := v.RecoveryBackups(name, r.Host)
		if at := slices.IndexFunc(all, func(b state.BackupRecord) bool { return b.ID == r.ID }); at >= 0 && at+1 < len(all) {
			out.Follows = all[at+1].ID
		}
	}
	home := v.HomeOf(v.Spec.Services[name])
	running := false
	for i := range v.Replicas(name) {
		running = running || (i.Phase == state.Ready && !v.OnLostHost(i))
	}
	for _, h := range a.Chains {
		if receiver, _ := v.Hosts.Get(h.Receiver); h.Open() && out.Enabled {
			_, restorable := h.Current()
			out.Receiver, out.Streaming = h.Receiver, a.Server.Streaming && running && !receiver.IsLost()
			out.OffHost = out.OffHost || (restorable && h.Receiver != home && !receiver.IsLost())
		}
		for _, b := range h.Bases {
			if _, ok := h.Reach(b); ok {
				out.BaseBackups = out.BaseBackups + 1
				out.LastBaseBackup = b.Ended
			}
		}
	}
	if p, ok := v.symptoms().ContinuousBackup(name); ok {
		out.Problem = p.Summary
	}
	return out
}

// continuousBackups returns the status of all continuous backups, sorted by service.
func (v view) continuousBackups() (all []ContinuousBackup) {
	for _, name := range v.backupNames() {
		if b := v.continuousBackup(name); b != nil {
			all = append(all, *b)
		}
	}
	return all
}

func (m metrics) archives() {
	for _, b := range m.continuousBackups() {
		if !b.Enabled {
			continue
		}
		l := labels{"service", b.Service}
		var last state.Window
		if n := len(b.Windows); n > 0 {
			last = b.Windows[n-1]
		}
		m.gauge("backup_window_start_timestamp_seconds", "Unix time of the start of the newest period that a continuous backup can restore; 0 if none.", unix(last.From), l...)
		m.gauge("backup_window_end_timestamp_seconds", "Unix time of the end of the newest period that a continuous backup can restore; 0 if none.", unix(last.To), l...)
		m.gauge("backup_wal_streaming", "Whether the receiver of a continuous backup is connected to the database.", number(b.Streaming), l...)
		m.gauge("backup_replay_tested_timestamp_seconds", "Unix time of the last restore test of a continuous backup that passed; 0 if none.", unix(b.Tested), l...)
		if b.ExposureSeconds != nil {
			m.gauge("backup_exposure_seconds", "Age of the last transaction that can be restored from the targets of a continuous backup.", *b.ExposureSeconds, l...)
		}
	}
}
