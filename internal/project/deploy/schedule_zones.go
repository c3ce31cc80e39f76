package deploy

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/supervisord/supervisord/backup"
	"github.com/supervisord/supervisord/internal/state"
)

// scheduleZones describes the schedules that use UTC although their service's TZ variable would give other times.
// Following the variable would move the runs of existing schedules.
func scheduleZones(spec state.Spec, now time.Time) (warnings []string) {
	for _, name := range slices.Sorted(maps.Keys(spec.Services)) {
		s := spec.Services[name]
		at := slices.IndexFunc(s.Container.Environment, func(pair string) bool { return strings.HasPrefix(pair, "TZ=") })
		if s.Job == nil || s.Job.Schedule == "" || s.Job.Timezone != "" || at < 0 {
			continue
		}
		zone := strings.TrimPrefix(strings.TrimPrefix(s.Container.Environment[at], "TZ="), ":")
		if next, differs := nextRunIn(s.Job.Schedule, zone, now); differs {
			warnings = append(warnings, fmt.Sprintf("services.%s.x-schedule: the schedule uses UTC, so the next run is at %s in the service's zone %s; "+
				"to use that zone, write x-schedule: {cron: %q, timezone: %[3]s}, or set timezone to UTC",
				name, next.Format("15:04 on Mon, Jan 2"), zone, s.Job.Schedule))
		}
	}
	return warnings
}

// nextRunIn returns a UTC schedule's next run in a zone, and whether that zone would change the runs in any
// season. It reports false for a zone that is unknown.
func nextRunIn(schedule, zone string, now time.Time) (next time.Time, differs bool) {
	location, unknown := time.LoadLocation(zone)
	inUTC, invalid := backup.ParseSchedule(schedule, "")
	local, unusable := backup.ParseSchedule(schedule, zone)
	if unknown != nil || invalid != nil || unusable != nil {
		return next, false
	}
	for _, after := range []time.Time{now, now.AddDate(0, 6, 0)} {
		differs = differs || !inUTC.Next(after).Equal(local.Next(after))
	}
	return inUTC.Next(now).In(location), differs
}
