package capacity

import (
	"math"
	"slices"
	"testing"
	"time"
)

// week returns a load of five instances' worth from 8:00 to 9:00 every day and
// one otherwise. It ends at 7:50.
func week(days int) Load {
	l := Load{Step: 10 * time.Minute}
	for n := range days * 144 {
		load := 1.
		if at := (n + 47) % 144; at >= 48 && at < 54 {
			load = 5
		}
		l.Moments = append(l.Moments, Moment{CPU: load})
	}
	return l
}

func TestTheFloorIsWhatEarlierDaysNeeded(t *testing.T) {
	odd := week(5)
	for n := range 144 {
		odd.Moments[n].CPU = 50
	}
	unknown := week(5)
	for n := range unknown.Moments[:4*144] {
		unknown.Moments[n].CPU = math.NaN()
	}
	for _, tc := range []struct {
		name  string
		load  Load
		ahead time.Duration
		want  int
	}{
		{"the peak is near", week(5), 20 * time.Minute, 8},
		{"the peak is far", week(5), 10 * time.Minute, 2},
		{"one day was odd", odd, 20 * time.Minute, 8},
		{"one day", week(1), 20 * time.Minute, 0},
		{"only one day is known", unknown, 20 * time.Minute, 0},
		{"nothing", Load{Step: time.Minute}, 20 * time.Minute, 0},
	} {
		if got := tc.load.Floor(tc.ahead); got != tc.want {
			t.Errorf("%s: %d, want %d", tc.name, got, tc.want)
		}
	}
}

func TestFullInForecastsCPUExhaustion(t *testing.T) {
	days := func(peaks ...float64) (use []float64) {
		for _, peak := range peaks {
			use = append(use, slices.Repeat([]float64{peak / 3}, 23)...)
			use = append(use, peak)
		}
		return use
	}
	for _, tc := range []struct {
		name string
		use  []float64
		want time.Duration
	}{
		{"it grows", days(.3, .35, .4, .45, .5, .55, .6), 6 * day},
		{"it grows, apart from a day", days(.3, .35, .1, .45, .5, .55, .6), 6 * day},
		{"it is full", days(.8, .85, .9, .95, 1, 1, 1), time.Hour},
		{"it does not grow", days(.5, .52, .49, .5, .51, .5, .5), 0},
		{"it falls", days(.6, .5, .4, .3, .2), 0},
		{"slowly", days(.1, .103, .106, .109, .112, .115, .118), 0},
		{"too few days", days(.3, .4, .5, .6), 0},
		{"nothing", nil, 0},
	} {
		got := FullIn(time.Hour, tc.use)
		if (got-tc.want).Abs() > day/2 || (got == 0) != (tc.want == 0) {
			t.Errorf("%s: %s, want %s", tc.name, got, tc.want)
		}
	}
}
