package autoscale_test

import (
	"flag"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"strings"
	"testing"
	"text/tabwriter"
	"time"

	"github.com/supervisord/supervisord/autoscale"
	"github.com/supervisord/supervisord/autoscale/autoscaletest"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

// decider calls Gather and Decide as the leader does: with one frame per
// sampling interval, load balancer metrics, and a time to serve that accounts
// for parked instances.
type decider struct {
	policy  autoscale.Policy
	serves  time.Duration
	noise   *rand.Rand
	samples map[string]autoscale.Sample
	frames  []autoscale.Frame
	out, in time.Time
	last    autoscale.Decision
	// ofHost is set if instances have no CPU limit, and deaf if requests are not measured.
	ofHost, deaf bool
	estimate     autoscale.Estimate
	// footprint is the estimated memory footprint.
	footprint autoscale.Footprint
	retention autoscale.Retention
	own       autoscale.OwnUsage
	parking   autoscale.Parking
	// waiting is the number of queued requests at the previous observation.
	waiting float64
	// responses holds the recent responses per second, in total and per instance.
	responses [][2]float64
}

// withDefaults returns a decider for `x-autoscale: {min: 1, max: 60}`, with
// memory thresholds if the trial models memory.
func withDefaults(t autoscaletest.Trial) *decider {
	d := &decider{
		policy: autoscale.Policy{Min: 1, Max: autoscaletest.Most}, serves: t.TimeToServe + t.ColdFor, ofHost: t.Cores > 0, parking: autoscale.Parking{For: t.Park, Spares: t.Spares},
		noise: rand.New(rand.NewPCG(t.Seed, 11)), samples: map[string]autoscale.Sample{},
	}
	if t.Memory != nil {
		d.policy.Bands = d.policy.WithDefaults().Bands
		d.policy.Bands[autoscale.Memory] = autoscale.Band{Above: .8, Below: .5}
	}
	return d
}

// byRequests adds `requests: {per_instance: 40/s}`, which corresponds to 80%
// CPU.
func byRequests(t autoscaletest.Trial) *decider {
	d := withDefaults(t)
	d.policy.Bands[autoscale.Requests] = autoscale.UpTo(.8 * autoscaletest.PerInstance)
	return d
}

func (d *decider) Every() time.Duration { return d.policy.WithDefaults().SampleEvery }

func (d *decider) Count(l autoscaletest.Look) int {
	at := time.Unix(0, 0).UTC()
	now := at.Add(l.At)
	var members []autoscale.Member
	for _, i := range l.Instances {
		if i.ServesFrom <= l.At {
			since := at.Add(i.ServesFrom)
			if i.Unparked {
				since = since.Add(d.Every() - d.policy.WithDefaults().WarmUp)
			}
			members = append(members, autoscale.Member{ID: i.ID, ReadySince: since})
		}
		if !i.Silent {
			d.samples[i.ID] = autoscale.Sample{Instance: i.ID, At: now, Use: autoscale.Use{autoscale.CPU: i.CPU, autoscale.Memory: i.Memory}, Throttled: i.Throttled, CPUCores: i.CPUCores}
		}
	}
	f := autoscale.Gather(now, d.policy, members, d.samples)
	// A response takes 20ms without queueing.
	const latency = .02
	busy := l.Served * latency
	if !d.deaf {
		f.Use[autoscale.Requests] = max(0, l.Served+(l.Waiting-d.waiting)/d.Every().Seconds())
		d.waiting = l.Waiting
		f.Use[autoscale.InFlight] = max(0, math.Round(busy+l.Waiting+math.Sqrt(busy)*d.noise.NormFloat64()))
		each := l.Served / float64(max(1, l.Ready))
		for _, i := range l.Instances {
			if l.Waiting > 0 {
				// The busiest instance has the requests in flight.
				each = max(each, i.Served)
			}
		}
		d.responses = append(d.responses[max(0, len(d.responses)-3):], [2]float64{l.Served, each})
		for _, r := range d.responses {
			f.Served, f.ServedEach = f.Served+r[0]/float64(len(d.responses)), f.ServedEach+r[1]/float64(len(d.responses))
		}
		d.own.Mark(d.policy, &f)
	}
	d.retention.Mark(d.policy, &f)
	d.frames = append(d.frames, f)
	if span := int(d.policy.Span()/d.Every()) + 2; len(d.frames) > 2*span {
		d.frames = append(d.frames[:0], d.frames[len(d.frames)-span:]...)
	}
	d.estimate = d.estimate.After(d.policy, d.frames, d.ofHost)
	d.footprint = d.footprint.After(d.policy, f)
	in := autoscale.Input{
		Now: now, Policy: d.policy, Desired: l.Desired, Ready: l.Ready, Starting: l.Desired - l.Ready,
		Frames: d.frames, LastOut: d.out, LastIn: d.in, TimeToServe: d.serves,
		OfHost: autoscale.PerMetric[bool]{autoscale.CPU: d.ofHost}, UsableCores: d.estimate.Cores, UsableRequests: d.estimate.Requests,
		HostsFull: l.HostsFull, Rolling: l.Rolling, MemoryNotShared: d.footprint.Use > 0,
	}
	decision := autoscale.Decide(d.parking.Allow(in, l.Parked))
	d.last = decision
	switch {
	case decision.To > decision.From:
		d.out = now
	case decision.To < decision.From:
		d.in = now
	}
	return decision.To
}

// The load rises tenfold. Utilization is relative to the host and never nears
// the threshold.
func TestScaleOutWithoutCPULimit(t *testing.T) {
	testenv.CI(t)
	step := autoscaletest.Loads(0)[0].For(20)
	for _, tc := range []struct {
		threads, cores float64
		deaf           bool
	}{
		{1, 2, false}, {1, 8, false}, {1, 64, false}, {2, 4, false}, {2, 16, false}, {4, 8, false}, {4, 64, false}, {8, 8, false},
		{1, 2, true}, {1, 8, true}, {1, 64, true},
	} {
		t.Run(fmt.Sprintf("threads=%g,cores=%g,deaf=%t", tc.threads, tc.cores, tc.deaf), func(t *testing.T) {
			trial := autoscaletest.Trial{Load: step, TimeToServe: time.Second, Threads: tc.threads, Cores: tc.cores}
			d := withDefaults(trial)
			d.deaf = tc.deaf
			ours, theirs := trial.Run(d), trial.Run(&autoscaletest.HPA{Target: .6})
			if ours.Late > theirs.Late/2 || ours.Hours > theirs.Hours {
				t.Errorf("%+v, HPA with a limit: %+v; at last %s", ours, theirs, d.last.Sentence("it"))
			}
		})
	}
}

// TestHardCases expects no more late requests than with HPA, and at most a
// quarter more instance-hours, since HPA neither considers memory nor keeps
// headroom for slow starts.
func TestHardCases(t *testing.T) {
	testenv.CI(t)
	for _, c := range autoscaletest.HardCases(0) {
		t.Run(c.Name, func(t *testing.T) {
			c.Load = c.Load[:40*60]
			d := withDefaults(c.Trial)
			ours, theirs := c.Run(d), c.Run(&autoscaletest.HPA{Target: .6})
			if ours.Late > 1.01*theirs.Late || ours.Hours > 1.25*theirs.Hours {
				t.Errorf("%+v, HPA: %+v; at last %s", ours, theirs, d.last.Sentence("it"))
			}
		})
	}
}

// BenchmarkAutoscalers compares the rules of Kubernetes, Knative and this
// package on the same loads. It prints the fraction of requests that wait more
// than half a second, instance-hours as a multiple of those needed, and changes
// per hour, each averaged over three seeds. Parking uses `park: 30m` and, by
// default, `spares: 2`. The recorded loads are not in the repository; set
// SUPERVISORD_TRACES to their directory.
//
//	SUPERVISORD_TRACES=… go test ./autoscale -run '^$' -bench Autoscalers
func BenchmarkAutoscalers(b *testing.B) {
	var recorded []autoscaletest.Load
	if dir := os.Getenv("SUPERVISORD_TRACES"); dir != "" {
		var err error
		if recorded, err = autoscaletest.ReadLoads(dir); err != nil {
			b.Fatal(err)
		}
	}
	for _, serves := range []time.Duration{time.Second, 5 * time.Second, 30 * time.Second} {
		b.Run("serves="+serves.String(), func(b *testing.B) {
			for b.Loop() {
				var names []string
				all := map[string][]autoscaletest.Outcome{}
				for seed := range uint64(seeds) {
					for _, load := range append(autoscaletest.Loads(seed), recorded...) {
						if seed == 0 {
							names = append(names, load.Name)
						}
						all[load.Name] = append(all[load.Name], tried(autoscaletest.Trial{Load: load.For(20), TimeToServe: serves, Seed: seed})...)
					}
				}
				table(b, names, all)
			}
		})
	}
}

// BenchmarkHardCases prints the same comparison for conditions that mislead
// simple rules. The other autoscalers ignore memory and lose no samples.
// Leaking instances are not recycled here, because that is the planner's job.
func BenchmarkHardCases(b *testing.B) {
	for b.Loop() {
		var names []string
		all := map[string][]autoscaletest.Outcome{}
		for seed := range uint64(seeds) {
			for _, c := range autoscaletest.HardCases(seed) {
				if seed == 0 {
					names = append(names, c.Name)
				}
				all[c.Name] = append(all[c.Name], tried(c.Trial)...)
			}
		}
		table(b, names, all)
	}
}

const seeds = 3

func rules() []string {
	return []string{"optimum", "thresholds", "HPA", "KPA", "defaults", "parking", "requests"}
}

// tried returns the outcome of every rule for t.
func tried(t autoscaletest.Trial) []autoscaletest.Outcome {
	parks := t
	parks.Park, parks.Spares = 30*time.Minute, *spares
	return []autoscaletest.Outcome{
		t.Run(autoscaletest.Optimum{Trial: t}), t.Run(&autoscaletest.Thresholds{}),
		delayed(t, 3*time.Second).Run(&autoscaletest.HPA{Target: .6}), delayed(t, time.Second).Run(&autoscaletest.KPA{}),
		t.Run(withDefaults(t)), parks.Run(withDefaults(parks)), t.Run(byRequests(t)),
	}
}

var spares = flag.Int("autoscalers.spares", 2, "how many instances are always paused where a service parks")

var platforms = flag.Bool("autoscalers.platforms", false, "add the time that a platform takes to start an instance: 3 s for Kubernetes, 1 s for Knative")

// delayed returns t for a platform that adds a delay to each start.
func delayed(t autoscaletest.Trial, by time.Duration) autoscaletest.Trial {
	if *platforms {
		t.TimeToServe += by
	}
	return t
}

// table prints the means of the outcomes, which repeat in the order of the rules.
func table(b *testing.B, loads []string, all map[string][]autoscaletest.Outcome) {
	b.Helper()
	// The benchmark log is truncated after ten lines.
	w := tabwriter.NewWriter(os.Stdout, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "\nlate, hours, changes\t"+strings.Join(rules(), "\t"))
	for _, load := range loads {
		fmt.Fprint(w, load)
		for rule := range rules() {
			var sum autoscaletest.Outcome
			runs := 0.
			for n := rule; n < len(all[load]); n += len(rules()) {
				o := all[load][n]
				sum.Late, sum.Hours, sum.Changes, runs = sum.Late+o.Late, sum.Hours+o.Hours, sum.Changes+o.Changes, runs+1
			}
			fmt.Fprintf(w, "\t%.3f%% %.2f %.0f/h", 100*sum.Late/runs, sum.Hours/runs, sum.Changes/runs)
		}
		fmt.Fprintln(w)
	}
	if err := w.Flush(); err != nil {
		b.Fatal(err)
	}
}
