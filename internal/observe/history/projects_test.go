package history

import (
	"errors"
	"path/filepath"
	"testing"
	"time"

	"github.com/supervisord/supervisord/autoscale"
	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/state"
)

type fixedState struct{ state.Cluster }

func (s fixedState) Current() (state.Cluster, <-chan struct{}) { return s.Cluster, nil }

func TestHistoryGoesWithItsProject(t *testing.T) {
	dir, now, c := t.TempDir(), time.Unix(1e9, 0), state.New()
	create := func(name string, at time.Time) {
		spec := state.Spec{Revision: 1, Services: map[string]state.Service{name + ".web": {}}}
		c.Projects = c.Projects.Put(name, state.Project{Name: name, Created: at, Spec: spec})
		c.Index++
	}
	restart := func(c state.Cluster) *Recorder {
		machine := func() exchange.Machine { return exchange.Machine{At: now} }
		return NewRecorder(RecorderOptions{Dir: dir, Host: "pr-1.example.com", Cluster: fixedState{c}, Machine: machine})
	}
	expect := func(k *Recorder, want map[string]bool) {
		t.Helper()
		if err := errors.Join(k.flush(), k.series.Close()); err != nil {
			t.Fatal(err)
		}
		for pattern, exists := range want {
			if found, err := filepath.Glob(filepath.Join(dir, pattern)); err != nil || len(found) > 0 != exists {
				t.Errorf("%s: found %v, %v", pattern, found, err)
			}
		}
	}
	for _, name := range []string{"pr-1", "pr-10", "pr-2"} {
		create(name, now)
	}
	k := restart(c)
	k.Take(exchange.Report{At: now})
	if err := k.Decisions.Add("pr-1.web", autoscale.Record{Input: autoscale.Input{Now: now}}); err != nil {
		t.Fatal(err)
	}
	all := map[string]bool{"*/*/*pr-1.web": true, "*/*/*pr-2.web": true, "decisions/*": true}
	expect(k, all)
	expect(restart(state.New()), all) // the Raft log has not been replayed yet

	c.Projects = c.Projects.Delete("pr-1")
	create("pr-2", now.Add(time.Hour))
	expect(restart(c), map[string]bool{
		"*/*/*pr-1.web": false, "*/*/*pr-2.web": false, "decisions/*": false, "projects/pr-1": false,
		"*/*/*pr-10.web": true, "*/*/*pr-1.example.com": true,
	})
}
