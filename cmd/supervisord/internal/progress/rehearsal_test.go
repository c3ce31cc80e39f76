package progress

import (
	"testing"

	"github.com/supervisord/supervisord/supervisor/state"
)

func TestRehearsalCanFailAfterTheJoin(t *testing.T) {
	r := rehearsalOf("m", []state.Event{
		{Kind: state.EventMachineJoined}, {Kind: state.EventMachineFailed, Reason: "unreachable"},
		{Kind: state.EventMachineDeleting}, {Kind: state.EventMachineDeleted},
	})
	if r.Passed || r.Error != "unreachable" {
		t.Errorf("got %+v", r)
	}
}
