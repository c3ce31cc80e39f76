package e2e_test

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"
	"text/tabwriter"
	"time"

	"github.com/supervisord/supervisord/autoscale/autoscaletest"
	"github.com/supervisord/supervisord/internal/demo"
	"github.com/supervisord/supervisord/supervisor/api"
)

const (
	// pace is the speedup at which recorded loads are played.
	pace = 15
	// atPeak is the number of instances needed at peak load. fullUse is the
	// requests per second that one instance serves at full CPU.
	atPeak, fullUse = 5, 22
)

var (
	benchAtOnce = flag.Int("autoscalers.at-once", 1, "how many of the compared services run at the same time")
	benchOnly   = flag.String("autoscalers.only", "", "the `names` of the services to compare, separated by commas; all by default")
)

// quick holds the settings for fast-starting services, with durations divided
// by pace.
const quick = `min: 1, max: 12, sample_every: 250ms, warm_up: 500ms, scale_in: {window: 2s, stabilization: 2s, cooldown: 700ms, max_step: 100%}`

// cpuBound holds the service keys of an application that its CPU limit holds to
// fullUse requests per second.
const cpuBound = `environment: {WORK_MS: "2"}
    deploy: {resources: {limits: {cpus: "0.05", memory: 48M}}}`

// contestant is a service with one of the compared scaling methods.
type contestant struct {
	name, keys string
	// app holds the service keys of an application other than cpuBound.
	app string
	// rule sets the count as `supervisord scale` does. If it is nil,
	// supervisord decides.
	rule autoscaletest.Rule
	// delay is the number of seconds by which the service's load lags.
	delay int

	load    *demo.Load
	report  demo.Report
	hours   float64
	busy    float64 // CPU used, in hours at the limit
	count   int
	changes int
	// counts has the count in each second.
	counts []int
}

func contestants() []*contestant {
	return []*contestant{
		{name: "cpu", keys: quick},
		{name: "cpu-parked", keys: quick + `, park: 2m, spares: 1`},
		{name: "requests", keys: quick + `, requests: {per_instance: 18/s}`},
		{name: "requests-parked", keys: quick + `, requests: {per_instance: 18/s}, park: 2m, spares: 1`},
		{name: "hpa", keys: `min: 1, max: 12, sample_every: 250ms`, rule: &autoscaletest.HPA{Target: .6, Pace: pace}},
	}
}

// BenchmarkAutoscalers plays loads to five services, on the real engine and nginx:
// scaled by CPU and by requests, with parked instances and without, and by the rule of
// Kubernetes' Horizontal Pod Autoscaler, which sets its count as `supervisord scale` does.
// It prints what clients saw and the instance-hours. Each load takes up to five minutes a service:
//
//	SUPERVISORD_TRACES=… go test ./test/e2e -run '^$' -bench Autoscalers/step -timeout 30m
//
// An hour is played in four minutes. What the rules wait for is divided by 15, too: the 15 s
// and 5 min of Kubernetes, and the times of supervisord's scale_in. What the machine takes is
// not, and it is the same for all: an instance that serves within two seconds is one of 30 s
// at the recorded pace. supervisord's samples are not faster than 250 ms, which are 4 s
// then instead of 1 s; Kubernetes' rule loses nothing by that. It gets the same samples, and
// none of the delays that kubelet and its probes add. The services take turns: at its peak
// each needs a third of a core, and far more while it starts containers. -autoscalers.at-once
// saves time where there are idle cores.
//
// Autoscalers/true-pace uses default settings and real time instead; see truePace.
func BenchmarkAutoscalers(b *testing.B) {
	b.Run("true-pace", truePace)
	b.Run("runtimes", runtimes)
	b.Run("day", runtimesDay)
	b.Run("sixfold", runtimesStep)
	loads := autoscaletest.Loads(1)[:1]
	if dir := os.Getenv("SUPERVISORD_TRACES"); dir != "" {
		recorded, err := autoscaletest.ReadLoads(dir)
		if err != nil {
			b.Fatal(err)
		}
		loads = append(loads, recorded...)
	}
	for _, load := range loads {
		b.Run(load.Name, func(b *testing.B) {
			for b.Loop() {
				all := slices.DeleteFunc(contestants(), func(c *contestant) bool {
					return *benchOnly != "" && !slices.Contains(strings.Split(*benchOnly, ","), c.name)
				})
				for group := range slices.Chunk(all, *benchAtOnce) {
					s := contest(b, group)
					worth, begun := load.For(atPeak), time.Now()
					// Let every service settle on its count first.
					s.play(group, begun, slices.Repeat(worth[:1], pace*20), pace)
					s.play(group, begun, worth, pace)
					s.close()
				}
				standings(b, all)
			}
		})
	}
}

// contest starts the services and waits until all of them respond. others holds
// the YAML of further services.
func contest(b *testing.B, all []*contestant, others ...string) *site {
	b.Helper()
	binary, image := build(b)
	s := newSite(b, cmp.Or(*mishapBinary, binary), "1s")
	text := "services:\n" + strings.Join(others, "")
	for _, c := range all {
		text += fmt.Sprintf(`  %[1]s:
    image: %[2]s
    %[4]s
    x-autoscale: {%[3]s}
    x-ingress: {hosts: [%[1]s.test], port: 4000, health: {path: /admin/monitoring/health, every: 5s}}
`, c.name, image, c.keys, cmp.Or(c.app, cpuBound))
	}
	if err := s.WriteCompose(text); err != nil {
		b.Fatal(err)
	}
	if err := s.Start(s.ctx); err != nil {
		b.Fatal(err)
	}
	for _, c := range all {
		s.eventually("wait for the first answer of "+c.name, func() string {
			req, err := http.NewRequestWithContext(s.ctx, http.MethodGet, "http://"+s.Public+"/", nil)
			if err != nil {
				return err.Error()
			}
			req.Host = c.name + ".test"
			resp, err := http.DefaultClient.Do(req)
			if err != nil {
				return err.Error()
			}
			if err := resp.Body.Close(); err != nil || resp.StatusCode != http.StatusOK {
				return fmt.Sprint(resp.Status, err)
			}
			return ""
		})
	}
	return s
}

// play sends a load to all services and tracks their counts until it ends.
func (s *site) play(all []*contestant, begun time.Time, load []float64, speed float64) {
	s.t.Helper()
	ctx, cancel := context.WithCancel(s.ctx)
	defer cancel()
	ended := make([]chan demo.Report, len(all))
	for n, c := range all {
		c.hours, c.busy, c.changes = 0, 0, 0
		var err error
		if c.load, err = demo.NewLoad(demo.LoadOptions{
			URL: "http://" + s.Public + "/", Host: c.name + ".test", Open: true, Rate: load[0] * fullUse, Fresh: .2, LateAfter: autoscaletest.LateAfter,
		}); err != nil {
			s.t.Fatal(err)
		}
		ended[n] = make(chan demo.Report, 1)
		go func() { ended[n] <- c.load.Run(ctx) }()
	}
	every := time.NewTicker(250 * time.Millisecond)
	defer every.Stop()
	for begin, last := time.Now(), time.Now(); ; {
		now := <-every.C
		second := int(now.Sub(begin).Seconds() * speed)
		if second >= len(load) {
			break
		}
		status, err := s.Client.Status(s.ctx)
		if err != nil {
			s.t.Fatal(err)
		}
		for _, c := range all {
			if err := c.load.SetRate(load[max(0, second-c.delay)] * fullUse); err != nil {
				s.t.Fatal(err)
			}
			s.count(c, status, now.Sub(begun), speed*now.Sub(last).Hours())
		}
		last = now
	}
	cancel()
	for n, c := range all {
		c.report = <-ended[n]
	}
}

// count accumulates a service's instance-hours and applies its rule.
func (s *site) count(c *contestant, status api.Status, at time.Duration, hours float64) {
	s.t.Helper()
	for _, v := range status.Services {
		if v.Name != c.name {
			continue
		}
		c.hours += hours * float64(v.Phases.Assigned+v.Phases.Starting+v.Phases.Ready)
		if v.CPU != nil {
			c.busy += hours * *v.CPU * float64(v.Phases.Ready)
		}
		if v.Desired != c.count {
			c.changes++
			if testing.Verbose() {
				fmt.Printf("%s %s: %d to %d, %d ready; %s\n", at.Round(time.Second/10), c.name, c.count, v.Desired, v.Phases.Ready, v.Sentence)
			}
		}
		c.count = v.Desired
		for len(c.counts) <= int(at.Seconds()) {
			c.counts = append(c.counts, c.count)
		}
		if c.rule == nil || v.CPU == nil {
			continue
		}
		want := min(12, c.rule.Count(autoscaletest.Look{At: at, Busy: *v.CPU * float64(v.Phases.Ready), Desired: v.Desired, Ready: v.Phases.Ready}))
		if want == v.Desired && v.Hold != nil {
			continue
		}
		if _, err := s.Client.Scale(s.ctx, c.name, &want); err != nil {
			s.t.Fatal(err)
		}
	}
}

// standings prints the results of all contestants.
func standings(b *testing.B, all []*contestant) {
	b.Helper()
	w := tabwriter.NewWriter(os.Stdout, 0, 0, 2, ' ', 0)
	fmt.Fprintf(w, "\nscaled by\trequests\tp50\tp99\tover %s or lost\tinstance-hours\tchanges\n", autoscaletest.LateAfter)
	for _, c := range all {
		r := c.report
		missed := 100 * float64(r.Late+r.Failed()-r.ResetIdle+r.Shed) / float64(r.Requests+r.Shed)
		fmt.Fprintf(w, "%s\t%d\t%s\t%s\t%.3f%%\t%.3f\t%d\n", c.name, r.Requests, r.Latency.P50, r.Latency.P99, missed, c.hours, c.changes)
		if lost := r.Failed() - r.ResetIdle + r.Shed; lost > 0 {
			b.Logf("%s: %d late, %d lost: by status %v, %d refused, %d timed out, %d broken, %d never sent", c.name, r.Late, lost, r.NonOK, r.FailedFresh, r.Timeouts, r.Broken, r.Shed)
		}
		b.ReportMetric(missed, c.name+"-missed-%")
		b.ReportMetric(c.hours, c.name+"-hours")
	}
	if err := w.Flush(); err != nil {
		b.Fatal(err)
	}
}
