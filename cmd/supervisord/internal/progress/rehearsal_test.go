package progress

import (
	"testing"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/supervisor/api"
)

func TestRehearsalCanFailAfterTheJoin(t *testing.T) {
	r := rehearsalOf(api.PoolRehearsal{Machine: "m"}, []state.Event{
		{Kind: state.EventMachineJoined}, {Kind: state.EventMachineFailed, Reason: "unreachable"},
		{Kind: state.EventMachineDeleting}, {Kind: state.EventMachineDeleted},
	})
	if r.Passed || r.Error != "unreachable" {
		t.Errorf("got %+v", r)
	}
}

func TestRehearsalThatIsRemovedBeforeItsLastCheckFails(t *testing.T) {
	r := rehearsalOf(api.PoolRehearsal{Machine: "m", LastCheck: state.CheckPorts}, []state.Event{
		{Kind: state.EventMachineJoined}, {Kind: state.EventMachineChecked, Object: "docker"},
		{Kind: state.EventMachineDeleting, Reason: "removed"}, {Kind: state.EventMachineDeleted},
	})
	if r.Passed || r.Error != "removed" {
		t.Errorf("got %+v", r)
	}
}
