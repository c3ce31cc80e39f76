package disks

import (
	"math"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

// A usage is the used fraction of a disk over time.
type usage func(at time.Duration) float64

func days(at time.Duration) float64 { return at.Hours() / 24 }

// nightly adds a backup that takes half an hour to write, and whose predecessor is then removed.
func nightly(at time.Duration) float64 {
	if hour := (at % day).Hours(); hour >= 3 && hour < 3.5 {
		return 0.25 * (hour - 3) * 2
	}
	return 0
}

// firstWarning follows a disk for 40 days as a Watcher does. It returns the times of the first warning after a
// start, and of the full disk. Either is 0 if it does not happen.
func firstWarning(used usage, start time.Duration) (warned, full time.Duration) {
	const perDay = int(day / historyStep)
	noise := rand.New(rand.NewPCG(1, 2))
	history := make([]float64, historyDays*perDay)
	for n := range history {
		history[n] = math.NaN()
	}
	var recent []sample
	var past []daily
	for at := time.Duration(0); at < 40*day; at += sampleEvery {
		if used(at) >= 1 {
			return warned, at
		}
		now := used(at) + noise.Float64()*0.0002
		recent = append(recent[max(0, len(recent)-int(keptFor/sampleEvery)):], sample{at: time.Unix(0, 0).Add(at), used: now})
		if at%historyStep == 0 {
			history = append(history[1:], now)
			past = byDay(history, perDay)
		}
		if warned == 0 && at >= start && at%(2*time.Minute) == 0 && predict(recent, past).fullIn > 0 {
			warned = at
		}
	}
	return warned, 0
}

func TestSteadyGrowthIsReportedThreeDaysAhead(t *testing.T) {
	for name, used := range map[string]usage{
		"1% a day":           func(at time.Duration) float64 { return 0.7 + 0.01*days(at) },
		"10% a day":          func(at time.Duration) float64 { return 0.3 + 0.1*days(at) },
		"under the backups":  func(at time.Duration) float64 { return 0.3 + 0.02*days(at) + nightly(at) },
		"after a quiet time": func(at time.Duration) float64 { return 0.4 + 0.12*max(0, days(at)-20) },
		"only on weekdays": func(at time.Duration) float64 {
			return 0.5 + 0.03*(5*math.Floor(days(at)/7)+min(5, math.Mod(days(at), 7)))
		},
	} {
		if warned, full := firstWarning(used, 2*day); warned == 0 || full-warned < 3*day || full-warned > 12*day {
			t.Errorf("%s: the warning comes on day %.1f, and the disk is full on day %.1f", name, days(warned), days(full))
		}
	}
}

func TestGrowthAfterACleanupIsReportedAgain(t *testing.T) {
	const cleanup = 20 * day
	warned, full := firstWarning(func(at time.Duration) float64 {
		if at < cleanup {
			return 0.35 + 0.03*days(at)
		}
		return 0.6 + 0.03*days(at-cleanup)
	}, cleanup+day+historyStep)
	if warned < cleanup+3*day || full-warned < 3*day {
		t.Errorf("the warning comes on day %.1f, and the disk is full on day %.1f", days(warned), days(full))
	}
}

func TestRunawayIsReportedWithinMinutes(t *testing.T) {
	for _, start := range []time.Duration{time.Hour, 20*day + 12*time.Hour} {
		warned, _ := firstWarning(func(at time.Duration) float64 { return 0.5 + 0.5*max(0, (at-start).Hours()) }, 0)
		if warned < start || warned > start+5*time.Minute {
			t.Errorf("a runaway that starts at %s is reported at %s", start, warned)
		}
	}
}

func TestRunawayAfterACleanupIsReportedWithinMinutes(t *testing.T) {
	const cleanup, start = 20 * day, 20*day + 5*time.Hour
	warned, _ := firstWarning(func(at time.Duration) float64 {
		if at < cleanup {
			return 0.88
		}
		return 0.44 + 0.6*max(0, (at-start).Hours())
	}, 0)
	if warned < start || warned > start+5*time.Minute {
		t.Errorf("a runaway that starts at %s is reported at %s", start, warned)
	}
}

func TestSawtoothAndStepsAreNotReported(t *testing.T) {
	for name, c := range map[string]struct {
		used usage
		// known is the time that it takes to see the pattern once.
		known time.Duration
	}{
		"flat":                  {func(time.Duration) float64 { return 0.88 }, 0},
		"nightly backups":       {func(at time.Duration) float64 { return 0.6 + nightly(at) }, 2 * day},
		"logs rotated daily":    {func(at time.Duration) float64 { return 0.6 + 0.25*math.Mod(days(at), 1) }, 3 * day},
		"backups pruned weekly": {func(at time.Duration) float64 { return 0.45 + 0.05*math.Mod(days(at), 7) }, 9 * day},
		"one import":            {func(at time.Duration) float64 { return 0.4 + 0.4*min(1, max(0, (at-20*day).Minutes())) }, 0},
	} {
		if warned, _ := firstWarning(c.used, c.known); warned != 0 {
			t.Errorf("%s: a warning comes on day %.2f", name, days(warned))
		}
	}
}

func TestOwnCopyIsNoRunaway(t *testing.T) {
	for _, own := range []bool{true, false} {
		var recent []sample
		for n := range 20 {
			recent = append(recent, sample{at: time.Unix(0, 0).Add(time.Duration(n) * sampleEvery), used: 0.5 + 0.01*float64(n), own: own})
		}
		if got := predict(recent, nil); (got.fullIn == 0) != own {
			t.Errorf("with own set to %v, got %+v", own, got)
		}
	}
}

func TestGrower(t *testing.T) {
	start := time.Unix(0, 0)
	first := census{start, 1000, map[string]int64{"volume db": 500, logsPart: 100}}
	for want, last := range map[string]census{
		"volume db": {start.Add(2 * day), 1450, map[string]int64{"volume db": 900, logsPart: 150}},
		logsPart:    {start.Add(2 * day), 1400, map[string]int64{"volume db": 500, logsPart: 500, "volume new": 800}},
		restPart:    {start.Add(2 * day), 1410, map[string]int64{"volume db": 510, logsPart: 100}},
	} {
		if got, perDay := grower([]census{first, last}, 7*day); got != want || perDay != 200 {
			t.Errorf("got %q with %d bytes a day, want %q with 200", got, perDay, want)
		}
	}
	if got, _ := grower([]census{first, {start.Add(time.Hour), 2000, nil}}, 7*day); got != "" {
		t.Errorf("an hour explains a week's growth with %q", got)
	}
}

func TestOwnerOf(t *testing.T) {
	c := state.New()
	for _, source := range []string{"shop_db", "shop_db_before_5"} {
		c.Storage = c.Storage.Put(source, state.Storage{Project: "shop", Service: "db", Type: "volume", Source: source})
	}
	for volume, want := range map[string]string{
		"shop_db_before_20260101-120000": "db", "shop_db_before_12": "db", "shop_db_before_5": "", "blog_db_before_12": "",
	} {
		if got := ownerOf(c, volume); got != want {
			t.Errorf("%s belongs to %q, want %q", volume, got, want)
		}
	}
}
