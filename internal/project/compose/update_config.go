package compose

import (
	"math"
	"strconv"
	"time"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/supervisord/supervisord/internal/state"
)

// updateRules returns the rules for deploy.update_config.
func updateRules() rules {
	return rules{known: map[string]shape{
		"parallelism":       integer(0, maxInstances),
		"delay":             duration,
		"monitor":           duration,
		"failure_action":    oneOf(string(state.OnFailureRollBack), string(state.OnFailurePause), string(state.OnFailureContinue)),
		"max_failure_ratio": ratio,
		"order":             oneOf("start-first", "stop-first"),
	}}
}

func ratio(r *report, p place, v *value) {
	const want = "a number from 0 to 1, such as 0.2"
	if !isScalar(r, p, v, want) {
		return
	}
	if f, err := strconv.ParseFloat(v.text, 64); err != nil || !(f >= 0 && f <= 1) {
		r.at(p, v, v.written(), want)
	}
}

// readUpdate reads a value that updateRules has validated, skipping invalid
// parts, which have already been reported. As in docker compose, a parallelism
// of 0 updates all instances together.
func readUpdate(v *value) state.Update {
	var u state.Update
	if v == nil || v.kind != mapKind {
		return u
	}
	if n := v.get("parallelism"); n != nil {
		u.Parallelism, _ = strconv.Atoi(n.text)
		if u.Parallelism == 0 {
			u.Parallelism = maxInstances
		}
	}
	if a := v.get("failure_action"); a != nil {
		u.OnFailure = state.OnFailure(a.text)
	}
	if m := v.get("max_failure_ratio"); m != nil {
		if f, err := strconv.ParseFloat(m.text, 64); err == nil && !math.IsNaN(f) {
			u.MaxFailureRatio = f
		}
	}
	if o := v.get("order"); o != nil {
		u.StopFirst = o.text == "stop-first"
	}
	u.Delay, u.Monitor = composeDuration(v.get("delay")), composeDuration(v.get("monitor"))
	return u
}

func composeDuration(v *value) time.Duration {
	var d types.Duration
	if v == nil || d.DecodeMapstructure(v.text) != nil {
		return 0
	}
	return time.Duration(d)
}

// readDeploy reads x-deploy:
//
//	ready_within: 1m
//	lock_wait: 2s
//	rehearsal: {max_duration: 5m, max_lock: 1s, max_growth: 1g, may_drop: [notes.title]}
func readDeploy(r *report, p place, v *value, s *state.Service) {
	rules{closed: true, known: map[string]shape{
		"ready_within": into(&s.Update.ReadyWithin, readDuration),
		"lock_wait":    into(&s.Update.LockWait, readDuration),
		"rehearsal":    into(&s.Rehearsal, readRehearsal),
	}}.check(r, p, v)
}

func readRehearsal(r *report, p place, v *value) *state.RehearsalLimits {
	var l state.RehearsalLimits
	rules{closed: true, known: map[string]shape{
		"max_duration": into(&l.MaxDuration, readTimeLimit("0 selects the default of one hour")),
		"max_lock":     into(&l.MaxLock, readTimeLimit("0 means no limit")),
		"max_growth":   into(&l.MaxGrowth, readSize),
		"may_drop": func(r *report, p place, v *value) {
			l.MayDrop = []string{}
			each(func(r *report, p place, v *value) { l.MayDrop = append(l.MayDrop, readText(r, p, v)) })(r, p, v)
		},
	}}.check(r, p, v)
	return &l
}

// readTimeLimit returns a reader that warns of a limit of 0, with its meaning.
func readTimeLimit(meaning string) func(*report, place, *value) time.Duration {
	return func(r *report, p place, v *value) time.Duration {
		limit := readDuration(r, p, v)
		if limit == 0 && v.kind != probeKind && !r.isBad(p) {
			r.warn(p, meaning+", as if the key were absent; for a strict limit, use a short duration such as 100ms")
		}
		return limit
	}
}
