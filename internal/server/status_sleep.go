package server

import (
	"cmp"
	"fmt"

	"github.com/supervisord/supervisord/supervisor/api"
)

// sleep returns nil unless a service of the view's spec can sleep.
func (v view) sleep(name string) *api.Sleep {
	s := v.Spec.Services[name]
	if scale, _ := v.Scales.Get(name); !v.MaySleep(name) || s.Once() || scale.Stopped() {
		return nil
	}
	last, asleep := v.SleepOf(name)
	out := &api.Sleep{Asleep: asleep, Since: last.Since, Failed: v.WakeFailed(name), IdleSeconds: v.IdleTime(name).Seconds()}
	out.Why = v.about(name, last.Why)
	switch owner := cmp.Or(s.SidecarOf(), name); {
	case asleep, v.KeepsProjectAwake() == "":
	case v.Spec.Services[owner].Idle > 0:
		out.KeptAwakeBy = v.KeepsAwake(owner)
	default:
		out.KeptAwakeBy = v.KeepsProjectAwake()
	}
	return out
}

// explainSleep adds the sleep status, which may be nil, to the sentence about a service's count.
func explainSleep(s *api.Sleep, name, sentence string) string {
	switch {
	case s == nil:
		return sentence
	case s.Asleep:
		return fmt.Sprintf("%s is asleep after %s", name, s.Why)
	case s.Why != "":
		sentence += "; it was woken by " + s.Why
	}
	if s.KeptAwakeBy != "" {
		sentence += "; it is kept awake by " + s.KeptAwakeBy
	}
	return sentence
}
