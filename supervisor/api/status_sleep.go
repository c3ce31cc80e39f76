package api

import (
	"cmp"
	"fmt"
	"time"
)

// Sleep is the status of a service that scales to zero.
type Sleep struct {
	Asleep bool `json:"asleep"`
	// Since and Why describe the last time that the service fell asleep or woke.
	Since time.Time `json:"since,omitzero"`
	Why   string    `json:"why,omitempty"`
	// Failed reports whether the last start has failed.
	Failed bool `json:"failed,omitempty"`
	// IdleSeconds is the idle time after which the service sleeps.
	IdleSeconds float64 `json:"idle_seconds"`
	// KeptAwakeBy names what currently prevents sleep, other than load.
	KeptAwakeBy string `json:"kept_awake_by,omitempty"`
}

// sleep returns nil unless a service of the view's spec can sleep.
func (v view) sleep(name string) *Sleep {
	s := v.Spec.Services[name]
	if scale, _ := v.Scales.Get(name); !v.MaySleep(name) || s.Once() || scale.Stopped() {
		return nil
	}
	last, asleep := v.SleepOf(name)
	out := &Sleep{Asleep: asleep, Since: last.Since, Failed: v.WakeFailed(name), IdleSeconds: v.IdleTime(name).Seconds()}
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

// explain adds the sleep status, which may be nil, to the sentence about a service's count.
func (s *Sleep) explain(name, sentence string) string {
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
