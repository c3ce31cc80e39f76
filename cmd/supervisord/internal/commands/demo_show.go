package commands

import (
	"context"
	"errors"
	"time"

	"github.com/supervisord/supervisord/internal/demo"
	"github.com/supervisord/supervisord/internal/demo/rig"
	"github.com/supervisord/supervisord/internal/state"
)

// show is one run of the demo.
type show struct {
	rig    *rig.Rig
	load   *demo.Load
	size   demo.Size
	screen *demo.Screen
	start  time.Time
	view   demo.View
	sum    demo.Summary
	// raised is when the count was first raised, and grown when the first new
	// instance was ready. seq is the last event seen.
	raised, grown time.Time
	seq           uint64
}

func newShow(r *rig.Rig, l *demo.Load, size demo.Size, s *demo.Screen) *show {
	return &show{rig: r, load: l, size: size, screen: s, view: demo.View{Above: 0.7, Below: 0.3}}
}

// run runs the phases of the demo and returns the summary.
func (s *show) run(ctx context.Context) (sum demo.Summary, err error) {
	s.start = time.Now()
	loading, stop := context.WithCancel(ctx)
	defer stop()
	done := make(chan demo.Report, 1)
	go func() { done <- s.load.Run(loading) }()
	err = s.acts(ctx)
	stop()
	s.sum.Load = <-done
	s.sum.Took = time.Since(s.start)
	return s.sum, errors.Join(err, s.screen.Close())
}

const (
	calm    = 3 * time.Second
	plateau = 12 * time.Second
	// phaseTimeout is the timeout for each phase. Anything still pending then is
	// reported as not having happened.
	phaseTimeout = 45 * time.Second
)

func (s *show) acts(ctx context.Context) error {
	s.view.Phase, s.view.Rate = "a little load", s.size.Low
	settled := func() bool {
		return s.view.Ready == s.view.Min && s.view.Desired == s.view.Min && time.Since(s.start) >= calm
	}
	if err := s.until(ctx, s.start.Add(phaseTimeout), settled); err != nil {
		return err
	}
	s.sum.First, s.sum.Before, s.sum.After = s.view.Ready, s.size.Low, s.size.High

	s.view.Phase, s.view.Rate = "the load rises", s.size.High
	step := time.Now()
	if err := s.load.SetRate(s.size.High); err != nil {
		return err
	}
	grown := func() bool {
		return s.view.Ready > s.sum.First && s.view.Ready == s.view.Desired && time.Since(step) >= plateau
	}
	if err := s.until(ctx, step.Add(phaseTimeout), grown); err != nil {
		return err
	}
	if !s.raised.IsZero() {
		s.sum.ToDecision = s.raised.Sub(step)
	}
	if !s.grown.IsZero() {
		s.sum.ToReady = s.grown.Sub(step)
	}
	if first, ok := s.load.Snapshot().FirstNew(step); ok {
		s.sum.ToServing = first.First.Sub(step)
	}

	s.view.Phase, s.view.Rate = "the load falls", s.size.Low
	fall := time.Now()
	if err := s.load.SetRate(s.size.Low); err != nil {
		return err
	}
	shrunk := func() bool { return s.view.Ready == s.sum.First && s.view.Draining == 0 }
	if err := s.until(ctx, fall.Add(phaseTimeout), shrunk); err != nil {
		return err
	}
	if shrunk() {
		s.sum.ToFloor = time.Since(fall)
	}
	s.sum.Last = s.view.Ready
	return nil
}

// until refreshes the view twice a second until done returns true or end is
// reached.
func (s *show) until(ctx context.Context, end time.Time, done func() bool) error {
	tick := time.NewTicker(500 * time.Millisecond)
	defer tick.Stop()
	for time.Now().Before(end) {
		if err := s.look(ctx); err != nil {
			return err
		}
		if err := s.screen.Show(s.view); err != nil {
			return err
		}
		if done() {
			return nil
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-tick.C:
		}
	}
	return nil
}

// look updates the view from the daemon and the load generator.
func (s *show) look(ctx context.Context) error {
	service, err := s.rig.Client.Service(ctx, "backend")
	if err != nil {
		return err
	}
	news, err := s.rig.Client.EventsAfter(ctx, s.seq, 100)
	if err != nil {
		return err
	}
	for _, e := range news.Events {
		s.seq = e.Seq
		if e.Kind == state.EventScaledOut && s.raised.IsZero() {
			s.raised = e.At
		}
		if e.Kind == state.EventInstanceReady && !s.raised.IsZero() && s.grown.IsZero() {
			s.grown = e.At
		}
		s.view.Events = append(s.view.Events, demo.Event{Seq: e.Seq, At: max(e.At.Sub(s.start), 0), Text: e.Message})
	}
	r := s.load.Snapshot()
	v := &s.view
	v.Elapsed = time.Since(s.start)
	v.Failed = r.Failed() - r.ResetIdle
	v.Resets = r.ResetIdle
	v.P50 = r.Latency.P50
	v.P99 = r.Latency.P99
	v.Answered = lastSecond(r)
	v.CPU = service.CPU
	v.Decision = service.Sentence
	v.Desired = service.Desired
	v.Min = service.Min
	v.Max = service.Max
	v.Ready = service.Phases.Ready
	v.Draining = service.Phases.Draining
	v.Starting = service.Phases.Assigned + service.Phases.Starting
	v.Answers = append(v.Answers, v.Answered)
	v.Replicas = append(v.Replicas, float64(v.Ready))
	if v.CPU != nil {
		v.CPUs = append(v.CPUs, *v.CPU)
	}
	s.sum.Peak = max(s.sum.Peak, v.Ready)
	return nil
}

// lastSecond returns the number of successful responses in the last complete
// second.
func lastSecond(r demo.Report) float64 {
	whole := int(r.At.Sub(r.Start) / time.Second)
	if whole < 1 || whole > len(r.Seconds) {
		return 0
	}
	return float64(r.Seconds[whole-1].OK)
}
