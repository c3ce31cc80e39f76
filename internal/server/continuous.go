package server

import (
	"slices"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/supervisor/api"
)

// continuousBackup returns nil unless a service has or had a continuous backup.
func (v view) continuousBackup(name string) *api.ContinuousBackup {
	v = v.forService(name)
	a, _ := v.Archives.Get(name)
	out := &api.ContinuousBackup{Service: name, Enabled: v.Spec.ContinuousOf(name) != nil, Windows: append([]state.Window{}, a.Windows()...), Tested: a.Tested}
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
func (v view) continuousBackups() (all []api.ContinuousBackup) {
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
