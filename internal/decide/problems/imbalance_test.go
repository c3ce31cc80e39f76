package problems

import (
	"strings"
	"testing"

	"github.com/supervisord/supervisord/internal/decide/capacity"
	"github.com/supervisord/supervisord/internal/state"
)

func TestLeakPromisesNoReplacementOfAnInstanceWithData(t *testing.T) {
	for _, c := range []struct {
		service state.Service
		want    string
	}{
		{state.Service{}, "the instance is replaced"},
		{state.Service{Stateful: true}, "supervisord restart web"},
		{state.Service{OneHost: true}, "supervisord restart web"},
	} {
		v := View{Cluster: state.New()}
		v.Cluster.Spec.Services = map[string]state.Service{"web": c.service}
		v.Memory = map[string]capacity.Memory{"web": {Leaks: []capacity.Leak{{Name: "web-1", Use: 0.8, PerHour: 0.05}}}}
		if got := memory(v, "web"); len(got) != 1 || !strings.Contains(got[0].Hint, c.want) {
			t.Errorf("got %+v, want a hint with %q", got, c.want)
		}
	}
}
