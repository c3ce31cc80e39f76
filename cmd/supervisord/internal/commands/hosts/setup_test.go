package hosts

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/cmd/supervisord/internal/remote"
	"github.com/supervisord/supervisord/cmd/supervisord/internal/setup"
	"github.com/supervisord/supervisord/supervisor/api"
)

func TestSetupKeepsAContextOnItsCluster(t *testing.T) {
	for name, c := range map[string]struct {
		listed, cluster string
		unlisted        int
		want            string
	}{
		"added host":      {"a b c", "c1", 0, "a b c"},
		"one host first":  {"b", "c1", 1, "b a"},
		"removed host":    {"b", "c1", 0, "b"},
		"rebuilt cluster": {"a b", "", 0, "a b"},
		"only a new host": {"c", "", 0, "rejected"},
		"another cluster": {"a", "c2", 0, "rejected"},
	} {
		plan := &setup.Plan{Unlisted: make([]api.Host, c.unlisted)}
		for url := range strings.FieldsSeq(c.listed) {
			plan.Hosts = append(plan.Hosts, &setup.Host{URL: url, Cluster: c.cluster, Status: &api.Status{}})
		}
		plan.First = plan.Hosts[0]
		next, err := contextAfter(plan, remote.Context{Name: "prod", Hosts: []string{"a", "b"}, Cluster: "c1"})
		got := strings.Join(next.Hosts, " ")
		if err != nil {
			got = "rejected"
		}
		if got != c.want {
			t.Errorf("%s: %s, want %s: %v", name, got, c.want, err)
		}
	}
}

func TestSetupPasswordCanBeCorrectedAndCanceled(t *testing.T) {
	if password, err := readPassword(strings.NewReader("pä sx\x7fs\r")); err != nil || password != "pä ss" {
		t.Errorf("password %q: %v", password, err)
	}
	if _, err := readPassword(strings.NewReader("pa\x03ss\r")); !errors.Is(err, context.Canceled) {
		t.Errorf("after Ctrl-C: %v", err)
	}
}
