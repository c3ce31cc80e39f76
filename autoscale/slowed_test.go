package autoscale

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
)

// The load fills four instances, until other processes take the CPU and every request takes longer.
func TestStarvedInstancesAreNotMultiplied(t *testing.T) {
	const starvedAt = 120
	eachSite(t, 0.03, func(seed uint64) (*siteRun, string) {
		s := poolSite(seed)
		s.policy.Min, s.count, s.othersFill = 6, 6, true
		s.rate, s.takes = always(88), during(starvedAt, math.MaxInt, 0.18*float64(2+seed%4), 0.18)
		r, why := s.run(starvedAt+600), s.run(starvedAt+120).last.Sentence("it")
		if before, most := r.counts[starvedAt-1], slices.Max(r.counts); most > before || !strings.Contains(why, "no host has spare CPU") {
			return r, fmt.Sprintf("from %d to %d; %s", before, most, why)
		}
		return r, ""
	})
}

// A job with a low priority fills the host, but leaves the instances all that they need.
func TestLoadAddsInstancesBesideAHarmlessJob(t *testing.T) {
	for name, rate := range map[string]func(int) float64{"a step": during(120, math.MaxInt, 80, 13.4), "a ramp": rising(13.4, 80)} {
		t.Run(name, func(t *testing.T) {
			eachSite(t, 0.03, func(seed uint64) (*siteRun, string) {
				s := poolSite(seed)
				s.rate = rate
				alone := s.run(750).lateFrom(120)
				s.othersFill = true
				r := s.run(750)
				if late := r.lateFrom(120); late > alone+0.02 {
					return r, fmt.Sprintf("%.1f%% late instead of %.1f%%", 100*late, 100*alone)
				}
				return r, ""
			})
		})
	}
}

// In each case, the instances serve no more than they seemed to before, although the job takes nothing from them.
func TestOverloadBesideAHarmlessJobIsNoStarvation(t *testing.T) {
	for name, overload := range map[string]func(*site){
		"from the first sample": func(s *site) { s.rate = always(80) },
		"after three seconds":   func(s *site) { s.rate = during(3, math.MaxInt, 80, 13.4) },
		"with slower requests": func(s *site) {
			s.rate, s.takes = during(stepAt, math.MaxInt, 60, 15), during(stepAt, math.MaxInt, 0.36, 0.18)
		},
	} {
		t.Run(name, func(t *testing.T) {
			eachSite(t, 0.03, func(seed uint64) (*siteRun, string) {
				const lasts = 2 * stepAt
				s := poolSite(seed)
				overload(&s)
				alone := s.run(lasts).counts[lasts-1]
				s.othersFill = true
				r := s.run(lasts)
				if alone > s.count && slices.Max(r.counts) == s.count {
					return r, fmt.Sprintf("%d instances instead of %d; %s", s.count, alone, r.last.Sentence("it"))
				}
				return r, ""
			})
		})
	}
}
