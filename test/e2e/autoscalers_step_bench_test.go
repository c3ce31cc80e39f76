package e2e_test

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/supervisord/supervisord/autoscale/autoscaletest"
	"github.com/supervisord/supervisord/backup/dump/dbtest"
	"github.com/supervisord/supervisord/internal/base/ctxtime"
	"github.com/supervisord/supervisord/internal/demo"
	"github.com/supervisord/supervisord/internal/state/wording"
)

var benchStep = flag.Duration("autoscalers.step", 2*time.Minute, "how long the load lasts after a step")

// stepThresholds has the thresholds of the examples.
const stepThresholds = `min: 2, max: 12, cpu: {scale_out_above: 70%, scale_in_below: 30%}`

// runtimesStep raises the load of Node.js, Gunicorn and a JVM sixfold at once, in each service's first surge. Each
// runs with default settings and with thresholds. With -v, it also prints the events after each step.
func runtimesStep(b *testing.B) {
	const warmUp = 15 * time.Second
	for b.Loop() {
		dir := b.TempDir()
		var all []*contestant
		for _, c := range runtimeApps(b, dir) {
			all = append(all, &contestant{name: c.name, keys: "min: 1, max: 16", app: c.app},
				&contestant{name: c.name + "-thresholds", keys: stepThresholds, app: c.app})
		}
		all = slices.DeleteFunc(all, func(c *contestant) bool {
			return *benchOnly != "" && !slices.Contains(strings.Split(*benchOnly, ","), c.name)
		})
		rand.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
		s := contest(b, all, fmt.Sprintf(runtimesDatabase, dbtest.PostgresImage(b), dir))
		var loads sync.WaitGroup
		for n, c := range all {
			// The high loads follow each other, because together they would measure the host instead of the rule.
			// A step may come at any time between two samples.
			after := warmUp + time.Duration(n / *benchAtOnce)*(*benchStep) + rand.N(time.Second)
			loads.Go(func() { s.step(c, after) })
		}
		loads.Wait()
		for _, c := range all {
			s.printStep(b, c)
		}
		s.close()
	}
}

// step sends a low load for some time, and then six times as much. c.report covers only the high load.
func (s *site) step(c *contestant, after time.Duration) {
	const low = 0.61 * fullUse
	o := demo.LoadOptions{
		URL: "http://" + s.Public + "/", Host: c.name + ".test", Open: true, Fresh: .2, LateAfter: autoscaletest.LateAfter,
	}
	run := func(rate float64, lasts time.Duration, o demo.LoadOptions) demo.Report {
		o.Rate, o.Duration = rate, lasts
		load, err := demo.NewLoad(o)
		if err != nil {
			s.t.Error(err)
			return demo.Report{}
		}
		return load.Run(s.ctx)
	}
	var calm sync.WaitGroup
	defer calm.Wait()
	calm.Go(func() { run(low, after, o) })
	if err := ctxtime.Sleep(s.ctx, after); err != nil {
		s.t.Error(err)
		return
	}
	c.report = run(6*low, *benchStep, o)
}

// printStep prints what the clients saw after a step.
func (s *site) printStep(b *testing.B, c *contestant) {
	b.Helper()
	r := c.report
	failed := r.Failed() - r.ResetIdle + r.Shed
	late := 100 * float64(r.Late+failed) / float64(r.Requests+r.Shed)
	s.name = c.name
	fmt.Printf("%s: of %d requests, %d were late and %d failed (%.2f%%); the slowest took %s; finally %d instances\n",
		c.name, r.Requests, r.Late, failed, late, r.Latency.Max.Round(time.Millisecond), s.service().Desired)
	if failed > 0 {
		fmt.Printf("  by status %v, %d timed out, %d broken, %d never sent\n", r.NonOK, r.Timeouts, r.Broken, r.Shed)
	}
	b.ReportMetric(late, c.name+"-missed-%")
	if !testing.Verbose() {
		return
	}
	events, err := s.Client.EventsAfter(s.ctx, 0, 1000)
	if err != nil {
		b.Fatal(err)
	}
	for _, e := range events.Events {
		if e.Service == c.name && e.At.After(r.Start) {
			fmt.Printf("  %6.2fs %s\n", e.At.Sub(r.Start).Seconds(), wording.Event(e))
		}
	}
}
