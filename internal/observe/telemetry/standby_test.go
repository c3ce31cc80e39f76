package telemetry

import (
	"context"
	"testing"
	"time"

	"github.com/supervisord/supervisord/autoscale"
	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig/accesslog"
)

// pair is a cluster of two hosts with one autoscaled service.
type pair struct {
	cluster state.Cluster
	now     time.Time
	leading bool
}

func newPair() *pair {
	p, policy := &pair{cluster: state.New(), now: time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)}, autoscale.Policy{Min: 1, Max: 2}.WithDefaults()
	p.cluster.Spec.Services = map[string]state.Service{"web": {Name: "web", Autoscale: &policy}}
	p.cluster.Hosts = p.cluster.Hosts.Put("a", state.Host{Name: "a", Format: state.Format}).Put("b", state.Host{Name: "b", Format: state.Format})
	return p
}

func (p *pair) Current() (state.Cluster, <-chan struct{}) { return p.cluster, nil }
func (p *pair) Now() time.Time                            { return p.now }
func (p *pair) ClockAhead() time.Duration                 { return 0 }
func (p *pair) Leading() bool                             { return p.leading }
func (p *pair) LeaderAddress() string                     { return "b" }

func TestWhatANewLeaderInherits(t *testing.T) {
	for name, tc := range map[string]struct {
		nonVoter bool
		then     func(*pair)
		frames   int
	}{
		"the copy":                      {then: func(*pair) {}, frames: 3},
		"nothing as a former non-voter": {nonVoter: true, then: func(*pair) {}},
		"nothing after a correction":    {then: func(p *pair) { p.cluster.Corrections++ }},
		"nothing from the future":       {then: func(p *pair) { p.now = p.now.Add(-time.Minute) }},
	} {
		p := newPair()
		k := NewCollector(p.Now)
		s := NewStandby(StandbyOptions{Cluster: p, Collector: k, Electable: func() bool { return !tc.nonVoter },
			Fetch: func(context.Context, string, map[string]time.Time) (exchange.Memory, error) {
				// The first frame repeats the previous response's last frame.
				return exchange.Memory{Frames: map[string][]autoscale.Frame{"web": {{At: p.now.Add(-time.Second)}, {At: p.now}}}}, nil
			}})
		for range 2 {
			if err := s.Update(t.Context()); err != nil {
				t.Fatal(err)
			}
			p.now = p.now.Add(time.Second)
		}
		tc.then(p)
		k.Reset()
		missing, want := s.HandOver(), 2*time.Second
		if tc.frames == 0 {
			want = p.cluster.Spec.Services["web"].Autoscale.Span()
		}
		if got := k.framesOf(p.cluster)("web"); len(got) != tc.frames || missing != want {
			t.Errorf("%s: %d frames and %s missing, want %d and %s", name, len(got), missing, tc.frames, want)
		}
	}
}

func TestReelectedLeaderKeepsItsFrames(t *testing.T) {
	p := newPair()
	p.leading = true
	k := NewCollector(p.Now)
	s := NewStandby(StandbyOptions{Cluster: p, Collector: k, Electable: func() bool { return true }})
	for range 3 {
		k.View(p.cluster)
		p.now = p.now.Add(time.Second)
	}
	if err := s.Update(t.Context()); err != nil {
		t.Fatal(err)
	}
	k.Reset()
	s.HandOver()
	if got := k.framesOf(p.cluster)("web"); len(got) != 3 {
		t.Errorf("frames: %+v", got)
	}
}

func TestRecallOmitsServicesThatAHostHasNotSeen(t *testing.T) {
	p := newPair()
	o := NewObserver(Options{Host: "a", Cluster: p})
	for n, f := range []autoscale.Frame{{}, {Use: autoscale.Use{autoscale.Requests: 1}}} {
		p.now = p.now.Add(time.Second)
		f.At = p.now
		o.history.RecordFrame("web", f)
		if m, err := o.Recall(t.Context(), time.Minute); err != nil || len(m.Frames["web"]) != 2*n {
			t.Errorf("after %+v: %+v, %v", f, m, err)
		}
	}
}

// A host without autoscaled services records reports but never reads them.
func TestUnreadReportsAreDropped(t *testing.T) {
	now := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	var k clients
	report := func(host, id string) {
		k.add(now, exchange.Report{Host: host, Traffic: map[string]accesslog.Counts{id: counted(1, 0)}, InFlight: map[string]int{id: 1}})
	}
	report("b", "gone")
	for range 100 {
		now = now.Add(time.Second)
		report("a", "web")
	}
	if len(k.instances) != 1 || len(k.instances["web"].slots) > 5 || len(k.heard) != 1 {
		t.Errorf("%d series, %d slots, %d hosts", len(k.instances), len(k.instances["web"].slots), len(k.heard))
	}
	report("b", "web")
	if got, _ := k.look(now); len(got) != 1 || got["web"].requests != 1 {
		t.Errorf("after a silent host has returned: %+v", got)
	}
}
