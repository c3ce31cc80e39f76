package state_test

import (
	"bytes"
	"errors"
	"os"
	"slices"
	"testing"

	"github.com/supervisord/supervisord/internal/state"
)

func TestDependentsRestartAfterTheirDependency(t *testing.T) {
	l := &log{Cluster: state.New(), now: epoch}
	var entries bytes.Buffer
	// commit applies a command and checks which services are restarting afterward.
	commit := func(cmd state.Command, restarting ...string) {
		t.Helper()
		if err := errors.Join(l.apply(cmd)...); err != nil {
			t.Fatal(err)
		}
		entry, err := state.Encode(state.Proposal{At: l.now, Commands: []state.Command{cmd}})
		if err != nil {
			t.Fatal(err)
		}
		entries.Write(append(entry, '\n'))
		var got []string
		for scale := range l.Scales.Values() {
			if scale.Restarting() {
				got = append(got, scale.Service)
			}
		}
		if !slices.Equal(got, restarting) {
			t.Fatalf("after %T, %v are restarting, want %v", cmd, got, restarting)
		}
	}
	spec := func(base uint64, api, web string) state.SetSpec {
		on := func(service string, restart bool) []state.Dependency {
			return []state.Dependency{{Service: service, Restart: restart}}
		}
		return state.SetSpec{Base: base, By: "a deploy", Spec: state.Spec{Hash: api + web, Services: map[string]state.Service{
			"api":   {Name: "api", Hash: api, Replicas: 1, EndpointMode: state.EndpointDNSRR},
			"web":   {Name: "web", Hash: web, Replicas: 1, DependsOn: on("api", true)},
			"proxy": {Name: "proxy", Hash: "1", Replicas: 1, DependsOn: on("web", true)},
			"mail":  {Name: "mail", Hash: "1", Replicas: 1, DependsOn: on("api", false)},
		}}}
	}
	commit(state.CreateCluster{ID: "c1"})
	commit(state.RegisterHost{Name: "a", Address: "127.0.0.1", CPUs: 2, Memory: 4 << 30, Format: 6})
	if err := l.CanPropose(spec(0, "1", "1")); !errors.Is(err, state.ErrOlderHosts) {
		t.Errorf("with a host of format 6: %v", err)
	}
	commit(state.RegisterHost{Name: "a", Address: "127.0.0.1", CPUs: 2, Memory: 4 << 30, Format: 7})
	commit(spec(0, "1", "1"))
	commit(state.FinishRollout{Revision: 1})

	commit(state.RestartService{Service: "api", By: "an operator"}, "api")
	commit(state.FinishRestart{Service: "api"}, "web")
	commit(state.FinishRestart{Service: "web"}, "proxy")
	commit(state.FinishRestart{Service: "proxy"})

	// The release itself replaces web.
	commit(spec(1, "2", "2"))
	commit(state.FinishRollout{Revision: 2}, "proxy")
	commit(state.FinishRestart{Service: "proxy"})

	commit(state.StopService{Service: "web", By: "an operator"})
	commit(spec(2, "3", "2"))
	commit(state.FinishRollout{Revision: 3})
	if *writeOldLog {
		err := errors.Join(os.WriteFile("testdata/v7-names.log", entries.Bytes(), 0o644),
			os.WriteFile("testdata/v7-names.state.json", []byte(indented(t, bytesOf(t, l.Cluster))+"\n"), 0o644))
		if err != nil {
			t.Fatal(err)
		}
	}
}
