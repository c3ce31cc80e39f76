package compose

import (
	"fmt"
	"time"

	"github.com/supervisord/supervisord/backup"
	"github.com/supervisord/supervisord/internal/state"
)

// readMaintenance reads x-supervisor.maintenance:
//
//	schedule: "0 4 * * sun"
//	timezone: Europe/Berlin
//	exec: [/usr/local/sbin/update-host]
func readMaintenance(r *report, p place, v *value) *state.MaintenanceSettings {
	if v == nil {
		return nil
	}
	m := &state.MaintenanceSettings{}
	rules{closed: true, known: table{
		"schedule": {
			read: str,
			doc: "when the hosts are updated and rebooted, one at a time " +
				"(default: only with hosts maintain)",
		},
		"timezone": {read: into(&m.Timezone, readTimezone), doc: "time zone of the schedule (default: UTC)"},
		"exec":     {read: readCommand(&m.Exec), doc: "command that updates a host, run as root before its reboot"},
	}}.check(r, p, v)
	switch schedule := v.get("schedule"); {
	case v.kind != mapKind:
	case schedule != nil:
		m.Schedule = readSchedule(r, p.child("schedule"), schedule, m.Timezone)
		warnFrequentRounds(r, p.child("schedule"), m.Schedule)
	case v.get("timezone") != nil:
		r.path(p.child("schedule"), "missing", wantSchedule)
	case len(m.Exec) == 0 && !r.isBad(p.child("exec")):
		r.path(p, "has no effect", "schedule, exec or both")
	}
	return m
}

// warnFrequentRounds warns about a schedule such as "* 4 * * sun", which matches every minute of an hour.
func warnFrequentRounds(r *report, p place, schedule string) {
	when, err := backup.ParseSchedule(schedule, "")
	if err != nil {
		// readSchedule has reported the error.
		return
	}
	const samples = 50
	at := when.Next(time.Unix(0, 0))
	for range samples {
		next := when.Next(at)
		if gap := next.Sub(at); gap > 0 && gap < state.MaintenanceGap {
			r.warn(p, fmt.Sprintf("matches again after %s, but scheduled rounds start at least %g hours apart; "+
				`for one round, set the minute and the hour, as in "0 4 * * sun"`, gap, state.MaintenanceGap.Hours()))
			return
		}
		at = next
	}
}
