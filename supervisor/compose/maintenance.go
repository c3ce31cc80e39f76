package compose

import "github.com/supervisord/supervisord/supervisor/state"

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
	rules{closed: true, known: map[string]shape{
		"schedule": str,
		"timezone": into(&m.Timezone, readTimezone),
		"exec":     readCommand(&m.Exec),
	}}.check(r, p, v)
	switch schedule := v.get("schedule"); {
	case v.kind != mapKind:
	case schedule != nil:
		m.Schedule = readSchedule(r, p.child("schedule"), schedule, m.Timezone)
	case v.get("timezone") != nil:
		r.path(p.child("schedule"), "missing", wantSchedule)
	case len(m.Exec) == 0 && !r.isBad(p.child("exec")):
		r.path(p, "has no effect", "schedule, exec or both")
	}
	return m
}
