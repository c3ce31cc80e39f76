package problems_test

import (
	"slices"
	"testing"

	"github.com/supervisord/supervisord/internal/decide/problems"
	"github.com/supervisord/supervisord/internal/state"
)

func TestProblemsOfServiceNames(t *testing.T) {
	c := state.New()
	c.Spec.Services = map[string]state.Service{"dns": {Name: "dns", Container: state.Container{Expose: []string{"53/udp"}}}}
	has := func(f problems.Facts, key problems.Key) bool {
		found := problems.Find(problems.View{Cluster: c, Host: "a", Connected: true, Facts: map[string]problems.Facts{"a": f}})
		return slices.ContainsFunc(found, func(p problems.Problem) bool { return p.Key == key })
	}
	linked := problems.Facts{Linked: []string{"dns"}}
	if !has(problems.Facts{Names: map[string]string{"dns": "it is not running"}}, problems.NameDown) || has(linked, problems.NameDown) {
		t.Error("name_down does not follow the host's facts")
	}
	if !has(linked, problems.DatagramsLost) {
		t.Error("no datagrams are lost without an instance on the host")
	}
	c.Instances = c.Instances.Put("dns-1.1", state.Instance{ID: "dns-1.1", Service: "dns", Host: "a", Phase: state.Ready})
	if has(linked, problems.DatagramsLost) {
		t.Error("datagrams are lost despite an instance on the host")
	}
}
