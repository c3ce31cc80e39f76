package agent

import (
	"testing"

	"github.com/supervisord/supervisord/internal/state"
)

func TestOnlyAJobMayEnd(t *testing.T) {
	once, endless := &state.Job{Attempts: 1}, &state.Job{Endless: true}
	for _, tc := range []struct {
		name string
		job  *state.Job
		end  Container
		want OpKind
	}{
		{"a service", nil, Container{Exited: true}, OpFail},
		{"a job", once, Container{Exited: true}, OpComplete},
		{"a job that ended while no daemon ran", once, Container{}, OpComplete},
		{"a job that fails", once, Container{Exited: true, ExitCode: 1}, OpFail},
		{"a job without memory", once, Container{Exited: true, OOMKilled: true}, OpFail},
		{"a job that is stopped by hand", once, Container{Stopped: true}, OpFail},
		{"a service that may end", endless, Container{Exited: true}, OpComplete},
		{"a service that may end, and a host that restarts", endless, Container{}, OpFail},
		{"a service that may end, stopped by hand", endless, Container{Stopped: true}, OpFail},
	} {
		t.Run(tc.name, func(t *testing.T) {
			c := state.Cluster{Spec: state.Spec{Services: map[string]state.Service{"web": {Job: tc.job}}}}
			op := Op{Instance: state.Instance{Service: "web"}, Container: tc.end}
			if op.ended(c); op.Kind != tc.want {
				t.Errorf("got %s, want %s", op.Kind, tc.want)
			}
		})
	}
}
