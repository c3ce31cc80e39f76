package wording_test

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/state/wording"
)

func TestRenamedEventsCarryFormerKind(t *testing.T) {
	for kind, former := range map[state.EventKind]string{
		"instance_unhealthy": "instance_sick", "instance_healthy": "instance_well", "instance_resized": "instance_relimited",
		"adoption_pending": "takeover", "foreign_gone": "takeover", "foreign_ignored": "takeover", "container_adopted": "takeover",
		"adoption_finishing": "takeover", "adoption_finished": "takeover", "container_returning": "takeover", "container_returned": "takeover",
		"instance_ready": "",
	} {
		data, err := json.Marshal(wording.Told(state.Event{Kind: kind}))
		if err != nil {
			t.Fatal(err)
		}
		if (former == "" && strings.Contains(string(data), "former_kind")) || (former != "" && !strings.Contains(string(data), `"former_kind":"`+former+`"`)) {
			t.Errorf("%s is served as %s, want former kind %q", kind, data, former)
		}
	}
}
