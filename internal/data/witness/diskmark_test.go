package witness

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"testing"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/state/statetest"
)

type cluster struct{ state.Cluster }

func (c *cluster) Current() (state.Cluster, <-chan struct{}) { return c.Cluster, nil }

func (c *cluster) Connected() bool { return true }

func (m *Marker) markNow(t *testing.T) error {
	c, _ := m.cluster.Current()
	return m.mark(t.Context(), c)
}

func (c *cluster) Propose(_ context.Context, cmds ...state.Command) error {
	after, errs := state.Apply(c.Cluster, c.Index+1, state.Proposal{At: c.Time, Commands: cmds})
	c.Cluster = after
	return errors.Join(errs...)
}

func TestOnlyAnEarlierMarkIsARewind(t *testing.T) {
	write := func(text string) func(string) error {
		return func(file string) error { return os.WriteFile(file, []byte(text), 0o600) }
	}
	for name, tc := range map[string]struct {
		change  func(file string) error
		rewound bool
	}{
		"a restart":                        {func(string) error { return nil }, false},
		"a power loss before the commit":   {write("3"), false},
		"a damaged file":                   {write("?"), false},
		"a snapshot":                       {write("1"), true},
		"a snapshot before the first mark": {os.Remove, true},
	} {
		t.Run(name, func(t *testing.T) {
			c := &cluster{statetest.New().Build()}
			file := filepath.Join(t.TempDir(), "mark")
			m := NewMarker("a", file, c, slog.New(slog.DiscardHandler))
			if err := errors.Join(m.markNow(t), m.markNow(t), tc.change(file)); err != nil {
				t.Fatal(err)
			}
			m = NewMarker("a", file, c, m.log)
			if m.Connected() == tc.rewound {
				t.Errorf("before its report, the host may start containers: %t", m.Connected())
			}
			err := m.markNow(t)
			if scale, _ := c.Scales.Get("db"); err != nil || !m.Connected() || (scale.Rewind.Host == "a") != tc.rewound {
				t.Errorf("error %v, connected %t, rewind %+v", err, m.Connected(), scale.Rewind)
			}
		})
	}
}

func TestMarkIsNotCommittedUnlessItIsStored(t *testing.T) {
	c := &cluster{statetest.New().Build()}
	// A file cannot replace a directory.
	err := NewMarker("a", t.TempDir(), c, slog.New(slog.DiscardHandler)).markNow(t)
	if h, _ := c.Hosts.Get("a"); err == nil || h.DiskMark != 0 {
		t.Errorf("got %v and the mark %d", err, h.DiskMark)
	}
}

func TestLaggingStateDoesNotLowerTheMark(t *testing.T) {
	c := &cluster{statetest.New().Build()}
	lagging := *c
	file := filepath.Join(t.TempDir(), "mark")
	m := NewMarker("a", file, c, slog.New(slog.DiscardHandler))
	if err := errors.Join(m.markNow(t), m.markNow(t), NewMarker("a", file, &lagging, m.log).markNow(t)); err != nil {
		t.Fatal(err)
	}
	if !NewMarker("a", file, c, m.log).Connected() {
		t.Error("the disk counts as rewound")
	}
}
