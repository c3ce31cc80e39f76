package operate

import (
	"strings"
	"testing"

	"github.com/supervisord/supervisord/autoscale"
	"github.com/supervisord/supervisord/cmd/supervisord/internal/console"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/supervisor/api"
)

func TestReadyCell(t *testing.T) {
	for _, tc := range []struct {
		name string
		v    api.Service
		want console.Cell
	}{
		{"all", api.Service{Desired: 2, Serving: 2, Phases: api.Phases{Ready: 2}}, console.Cell{Text: "2/2", As: console.Good}},
		{"some", api.Service{Desired: 2, Serving: 1, Phases: api.Phases{Ready: 1}}, console.Cell{Text: "1/2", As: console.Warn}},
		{"ready but unhealthy", api.Service{Desired: 1, Phases: api.Phases{Ready: 1}, Unhealthy: 1}, console.Cell{Text: "0/1", As: console.Bad}},
		{"none", api.Service{Desired: 2}, console.Cell{Text: "0/2", As: console.Bad}},
		{"none is wanted", api.Service{}, console.Cell{Text: "0/0", As: console.Good}},
		{"on a lost host", api.Service{State: api.ServiceDegraded, Desired: 2, Serving: 1, Phases: api.Phases{Ready: 2}}, console.Cell{Text: "1/2", As: console.Warn}},
		{"a job", api.Service{Desired: 1, Job: &state.JobRun{State: state.JobCompleted}}, console.Cell{Text: "–"}},
	} {
		if got := readyCell(tc.v); got != tc.want {
			t.Errorf("%s: %+v, want %+v", tc.name, got, tc.want)
		}
	}
}

func TestStateCell(t *testing.T) {
	done := &state.JobRun{State: state.JobCompleted}
	for want, v := range map[console.Cell]api.Service{
		{Text: "scheduled", As: console.Faint}: {State: api.ServiceScheduled, Job: done},
		{Text: "completed", As: console.Good}:  {State: api.ServiceCompleted, Job: done},
		{Text: "failed", As: console.Bad}:      {State: api.ServiceFailed},
		{Text: "pending", As: console.Warn}:    {State: api.ServicePending},
	} {
		if got := stateCell(v); got != want {
			t.Errorf("got %+v, want %+v", got, want)
		}
	}
}

func TestIdleServiceTakesOneLine(t *testing.T) {
	var out strings.Builder
	printStatus(console.NewScreen(&out, nil), statusAnswer{
		Connected: true, Services: []api.Service{{
			Name: "shop", State: api.ServiceHealthy, Desired: 1, Serving: 1, Reason: autoscale.ReasonAtMin, Sentence: "shop stays at 1",
		}},
		Instances: []api.Instance{{Name: "shop-1", Service: "shop", Phase: state.Ready, Serving: true}},
	})
	if strings.Count(out.String(), "shop") != 1 {
		t.Errorf("the status is\n%s", &out)
	}
}
