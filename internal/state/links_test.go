package state_test

import (
	"flag"
	"path/filepath"
	"slices"
	"testing"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/state/stateformat"
)

var writeLinksLog = flag.Bool("write-links-log", false, "write testdata/v22-links, which must never change again")

func commitBrokenLink(commit func(...state.Command), _ *state.Cluster) {
	commit(state.CreateCluster{ID: "c1"}, state.RegisterHost{Name: "a", Format: stateformat.ImageFiles})
	commit(state.ReportLinks{Host: "a", Broken: []string{"cache", "db"}})
	commit(state.ReportLinks{Host: "a", Broken: []string{"db"}})
}

func TestReportReplacesTheBrokenLinks(t *testing.T) {
	if *writeLinksLog {
		keepOldLog(t, filepath.Join("testdata", "v22-links"), commitBrokenLink)
	}
	l := &log{Cluster: state.New(), now: epoch}
	commitBrokenLink(func(cmds ...state.Command) { l.must(t, cmds...) }, &l.Cluster)
	if h, _ := l.Hosts.Get("a"); !slices.Equal(h.BrokenLinks, []string{"db"}) {
		t.Errorf("broken links: %q", h.BrokenLinks)
	}
}
