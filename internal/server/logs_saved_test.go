package server

import (
	"slices"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/cluster/replica/replicatest"
	"github.com/supervisord/supervisord/internal/state"
)

func TestSavedLogsIncludeDeletedPoolHosts(t *testing.T) {
	r := replicatest.New(t, "a")
	c, _ := r.Current()
	poolHost := c.MachinePrefix() + "mjq3k2xa"
	for _, host := range []string{poolHost, "removed"} {
		r.Must(t, state.Note{Event: state.Event{Kind: state.EventInstanceFailed, Instance: "web-1", Host: host}})
	}
	c, _ = r.Current()
	if got := savedLogs(c, "", time.Time{}); !slices.Equal(got, []part{failedLog("web-1", poolHost)}) {
		t.Errorf("the logs are %+v, want only the pool host's", got)
	}
}
