package agent

import (
	"slices"
	"testing"

	"github.com/supervisord/supervisord/lbconfig"
)

func TestReserveServesIfNoServerIsLeft(t *testing.T) {
	old, fresh := []lbconfig.Server{{Address: "old"}}, []lbconfig.Server{{Address: "new"}}
	for name, tc := range map[string]struct {
		servers, want []lbconfig.Server
		unreachable   map[string]bool
	}{
		"the new instance works":     {fresh, fresh, nil},
		"its host is unreachable":    {fresh, old, map[string]bool{"new": true}},
		"its host is lost":           {nil, old, nil},
		"this host reaches no other": {fresh, fresh, map[string]bool{"new": true, "old": true}},
	} {
		r := reacher{out: tc.unreachable}
		site := r.reachable(lbconfig.Config{Sites: []lbconfig.Site{{Servers: tc.servers, Reserve: old}}}).Sites[0]
		if !slices.Equal(site.Servers, tc.want) || slices.Equal(site.Servers, site.Reserve) {
			t.Errorf("%s: the servers are %v, and the reserve is %v", name, site.Servers, site.Reserve)
		}
	}
}
