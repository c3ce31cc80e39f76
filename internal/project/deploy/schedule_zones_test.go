package deploy

import (
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

func TestScheduleInAnotherZoneThanItsService(t *testing.T) {
	for _, tc := range []struct{ schedule, timezone, variable, want string }{
		{"0 4 * * *", "", "TZ=Asia/Kathmandu", "09:45 on Tue, Jan 6 in the service's zone Asia/Kathmandu"},
		{"0 4 * * *", "", "TZ=Europe/London", "timezone: Europe/London"},
		{"0 4 * * *", "UTC", "TZ=Asia/Kathmandu", ""},
		{"0 4 * * *", "", "TZ=Etc/UTC", ""},
		{"0 4 * * *", "", "LANG=C", ""},
		{"*/5 * * * *", "", "TZ=Asia/Kathmandu", ""},
		{"@every 6h", "", "TZ=Asia/Kathmandu", ""},
	} {
		job := state.Service{Job: &state.Job{Schedule: tc.schedule, Timezone: tc.timezone}, Container: state.Container{Environment: []string{tc.variable}}}
		got := strings.Join(scheduleZones(state.Spec{Services: map[string]state.Service{"job": job}}, time.Date(2026, 1, 5, 12, 0, 0, 0, time.UTC)), "")
		if !strings.Contains(got, tc.want) || (got == "") != (tc.want == "") {
			t.Errorf("%+v: got %q", tc, got)
		}
	}
}
