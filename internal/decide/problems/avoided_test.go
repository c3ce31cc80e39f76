package problems_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/decide/problems"
	"github.com/supervisord/supervisord/internal/state"
)

func TestAvoidedInstancesNameTheirHostIfOnlyItIsAffected(t *testing.T) {
	for _, c := range []struct {
		// hosts has each instance's host, in uppercase if nginx avoids the instance.
		hosts string
		// mutual is set if the nginx on b avoids the first instance.
		mutual bool
		want   string
	}{
		{"aaB", true, "every instance of web on host b"},
		{"aaB", false, "1 instance of web:"},
		{"aBB", false, "every instance of web on host b"},
		{"abB", true, "1 instance of web:"},
		{"aAB", true, "2 instances of web:"},
		{"aaA", false, "1 instance of web:"},
	} {
		v := healthy()
		if c.mutual {
			v.Facts = map[string]problems.Facts{"b": {Avoided: map[string]state.Avoidance{state.InstanceID("web", 1, 1): {}}}}
		}
		for n, host := range strings.Split(c.hosts, "") {
			i := state.Instance{Service: "web", Slot: n + 1, Host: strings.ToLower(host), Phase: state.Ready, PhaseAt: now.Add(-time.Hour)}
			if host != i.Host {
				i.Avoided = state.SymptomErrors
			}
			put(&v.Cluster, i)
		}
		all := problems.Find(v)
		if !slices.ContainsFunc(all, func(p problems.Problem) bool { return strings.HasPrefix(p.Summary, "nginx avoids "+c.want) }) {
			t.Errorf("%s: got %+v, want %q", c.hosts, all, c.want)
		}
	}
}
