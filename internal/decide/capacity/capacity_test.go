package capacity

import (
	"errors"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/autoscale"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

// wave returns a daily load that rises and falls between two and eight
// instances' worth.
func wave(step time.Duration, hours int) Load {
	l := Load{Step: step, Latency: .02, TimeToServe: 2 * time.Second}
	for n := range hours * int(time.Hour/step) {
		at := (time.Duration(n) * step).Hours()
		cpu := 5 - 3*math.Cos(2*math.Pi*at/float64(hours))
		l.Moments = append(l.Moments, Moment{CPU: cpu, Memory: .3, Requests: 100 * cpu, Instances: math.Ceil(cpu / .65)})
	}
	return l
}

func policy(above, below float64) autoscale.Policy {
	return autoscale.Policy{Min: 1, Max: 30, Bands: autoscale.Bands{autoscale.CPU: {Above: above, Below: below}}}
}

func TestTighterThresholdsTakeFewerInstances(t *testing.T) {
	l := wave(10*time.Second, 2)
	c, err := Compare(t.Context(), policy(.5, .25), policy(.8, .5), l, l)
	if err != nil {
		t.Fatal(err)
	}
	t.Log(c.Sentence(), c.Confidence())
	need := 0.
	for _, m := range l.Moments {
		need += m.CPU * l.Step.Hours()
	}
	if c.Edit.InstanceHours >= .85*c.Today.InstanceHours || c.Edit.InstanceHours < need {
		t.Errorf("%.1f instance-hours instead of %.1f, and %.1f are needed", c.Edit.InstanceHours, c.Today.InstanceHours, need)
	}
	if c.Edit.Most >= c.Today.Most || c.Edit.Most < 8 || c.Edit.Changes == 0 {
		t.Errorf("at most %d instead of %d instances, %d changes", c.Edit.Most, c.Today.Most, c.Edit.Changes)
	}
}

func TestABoundThatIsTooLowMakesWorkLate(t *testing.T) {
	testenv.CI(t)
	l := wave(10*time.Second, 2)
	low := policy(.8, .5)
	low.Max = 5
	c, err := Compare(t.Context(), policy(.8, .5), low, l, l)
	if err != nil {
		t.Fatal(err)
	}
	if c.Today.Late > .001 || c.Edit.Late < .3 || c.Edit.Most != 5 {
		t.Errorf("late: %f with max 30, %f with max 5", c.Today.Late, c.Edit.Late)
	}
	// Instances of twice the size can handle the load.
	if c, err = Compare(t.Context(), policy(.8, .5), low, l, l.Sized(2, 1)); err != nil || c.Edit.Late > .001 {
		t.Errorf("late with larger instances: %f, %v", c.Edit.Late, err)
	}
}

// After a tenfold load step, slower starts make more work late.
func TestSlowStartsMakeWorkLate(t *testing.T) {
	last := -1.
	for _, serves := range []time.Duration{time.Second, 10 * time.Second, time.Minute} {
		l := Load{Step: time.Second, TimeToServe: serves}
		for n := range 1200 {
			m := Moment{CPU: 1, Requests: 50, Instances: 2}
			if n > 600 {
				m.CPU, m.Requests = 10, 500
			}
			l.Moments = append(l.Moments, m)
		}
		o := Simulate(t.Context(), policy(.8, .5), l)
		if o.Late <= last || o.Late > .5 || o.Most < 10 {
			t.Errorf("%s until an instance serves: %f late after %f, at most %d", serves, o.Late, last, o.Most)
		}
		last = o.Late
	}
}

// The load is tenfold for ten minutes of every half hour, and instances take a
// minute to start.
func TestParkingTradesMemoryForLateWork(t *testing.T) {
	testenv.CI(t)
	l := Load{Step: time.Second, TimeToServe: time.Minute}
	for n := range 2 * 3600 {
		m := Moment{CPU: 1, Requests: 50, Instances: 2}
		if n%1800 >= 1200 {
			m.CPU, m.Requests = 10, 500
		}
		l.Moments = append(l.Moments, m)
	}
	with := func(p autoscale.Parking) Outcome {
		l.Parking = p
		return Simulate(t.Context(), policy(.8, .5), l)
	}
	none, brief, long, spares := with(autoscale.Parking{}), with(autoscale.Parking{For: time.Minute}), with(autoscale.Parking{For: time.Hour}), with(autoscale.Parking{Spares: 100})
	if none.ParkedHours != 0 || brief.ParkedHours == 0 || brief.ParkedHours > long.ParkedHours/3 {
		t.Errorf("parked hours: %f without, %f for a minute, %f for an hour", none.ParkedHours, brief.ParkedHours, long.ParkedHours)
	}
	// Only the first of four peaks waits for a start, and with spares none does.
	if brief.Late < none.Late/2 || long.Late > none.Late/3 || spares.Late > long.Late/3 {
		t.Errorf("late: %f without, %f for a minute, %f for an hour, %f with spares", none.Late, brief.Late, long.Late, spares.Late)
	}
	if all := spares.InstanceHours + spares.ParkedHours; math.Abs(all-2*30) > .01 {
		t.Errorf("%f hours with the spares, want those of the maximum", all)
	}
}

func TestSimulateIgnoresMissingData(t *testing.T) {
	unknown := Load{Step: time.Minute, Moments: []Moment{{CPU: math.NaN(), Memory: math.NaN(), Requests: math.NaN(), Instances: math.NaN()}}}
	for _, l := range []Load{{}, unknown} {
		if _, err := Compare(t.Context(), policy(.8, .5), policy(.7, .3), l, l); !errors.Is(err, ErrNothingRecorded) {
			t.Errorf("compare: %v", err)
		}
		if _, err := Recommend(t.Context(), policy(.8, .5), Limits{}, l); !errors.Is(err, ErrNothingRecorded) {
			t.Errorf("recommend: %v", err)
		}
	}
	// A gap in the data counts as neither work nor hours.
	l := wave(10*time.Second, 1)
	whole := Simulate(t.Context(), policy(.8, .5), l)
	l.Moments = append(l.Moments, slices.Repeat(unknown.Moments, 1000)...)
	if o := Simulate(t.Context(), policy(.8, .5), l); o != whole {
		t.Errorf("with a gap: %+v, without: %+v", o, whole)
	}
}

func TestTheBusiestDayIsFound(t *testing.T) {
	l := Load{Step: time.Hour}
	for n := range 7 * 24 {
		m := Moment{CPU: 1}
		if n >= 50 && n < 74 {
			m.CPU = 2
		}
		l.Moments = append(l.Moments, m)
	}
	for _, m := range l.busiestDay().Moments {
		if m.CPU != 2 {
			t.Fatal("it has hours of another day")
		}
	}
	if n := len(l.busiestDay().Moments); n != 24 {
		t.Errorf("it has %d hours", n)
	}
}

func TestRecommend(t *testing.T) {
	p := policy(.3, .1)
	p.Min, p.Max = 6, 9
	all, err := Recommend(t.Context(), p, Limits{CPU: 1, Memory: 1 << 30}, wave(10*time.Second, 1))
	if err != nil {
		t.Fatal(err)
	}
	want := map[string]string{"x-autoscale.min": "4", "x-autoscale.max": "19", "x-autoscale.cpu": "scale_out_above: ", "deploy.resources.limits.memory": "416M"}
	for _, a := range all {
		t.Logf("%s: %s → %s: %s", a.Key, a.Now, a.Value, a.Reason)
		if !strings.Contains(a.Value, want[a.Key]) || a.Keep || a.Reason == "" {
			t.Errorf("%s: got %s, want %s", a.Key, a.Value, want[a.Key])
		}
		delete(want, a.Key)
	}
	if len(want) > 0 {
		t.Errorf("nothing about %v", want)
	}
}

func TestRecommendALimitWhereThereIsNone(t *testing.T) {
	all, err := Recommend(t.Context(), policy(.8, .5), Limits{}, wave(10*time.Second, 1))
	if err != nil {
		t.Fatal(err)
	}
	if last := all[len(all)-1]; last.Key != "deploy.resources.limits.cpus" || last.Value != "1" || last.Keep {
		t.Errorf("got %+v", last)
	}
}

func TestTurns(t *testing.T) {
	now := epoch().Add(time.Hour)
	in := autoscale.Input{Now: now, Policy: policy(.7, .3), Desired: 4, Ready: 4, TimeToServe: 30 * time.Second}
	for age := 600; age >= 0; age-- {
		in.Frames = append(in.Frames, autoscale.Frame{At: now.Add(-time.Duration(age) * time.Second), Counted: 4, Use: autoscale.Use{autoscale.CPU: .5}})
	}
	got := Turns(in)
	if len(got) != 1 || got[0].Metric != "cpu" || math.Abs(got[0].Grows-.7) > .01 || math.Abs(got[0].Shrinks-.3) > .01 {
		t.Errorf("got %+v", got)
	}
	if in.Frames[0].Use[autoscale.CPU] != .5 {
		t.Error("the recorded frames were changed")
	}
	one := in
	one.UsableCores, one.Frames = 1, slices.Clone(in.Frames)
	for n := range one.Frames {
		one.Frames[n].CPUs, one.Frames[n].Use[autoscale.CPU] = 8, .5/8
	}
	if got := Turns(one); len(got) != 1 || math.Abs(got[0].Grows-.7) > .01 || math.Abs(got[0].Shrinks-.3) > .01 {
		t.Errorf("with one thread on eight cores: %+v", got)
	}
	in.Desired, in.Ready, in.Policy.Max = 30, 30, 30
	if got := Turns(in); len(got) == 1 && got[0].Grows != 0 {
		t.Errorf("at its largest count it would grow at %f", got[0].Grows)
	}
}

func BenchmarkSimulateADay(b *testing.B) {
	l := wave(10*time.Second, 24)
	for b.Loop() {
		Simulate(b.Context(), policy(.8, .5), l)
	}
}
