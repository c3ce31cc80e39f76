package compose

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/supervisord/supervisord/internal/state"
)

// updateRules returns the rules for deploy.update_config.
func updateRules() rules {
	return rules{known: table{
		"parallelism": {read: integer(0, maxInstances), previews: true},
		"delay":       {read: duration, previews: true},
		"monitor":     {read: duration, previews: true},
		"failure_action": {
			read: oneOf(string(state.OnFailureRollBack), string(state.OnFailurePause), string(state.OnFailureContinue)), previews: true,
		},
		"max_failure_ratio": {read: ratio, previews: true},
		"order":             {read: oneOf("start-first", "stop-first"), previews: true},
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
	rules{closed: true, known: table{
		"ready_within": {
			read: into(&s.Update.ReadyWithin, readDuration), previews: true,
			doc: fmt.Sprintf("time a container has to become ready, "+
				"in addition to its healthcheck.start_period (default %s)", state.DefaultReadyWithin),
		},
		"lock_wait": {
			read: into(&s.Update.LockWait, readDuration), previews: true,
			doc: "time a job's statement may wait for a PostgreSQL table lock while other sessions wait behind it, " +
				"before it is canceled (default: no limit)",
			kubernetes: "set lock_timeout in the migration instead",
		},
		"rehearsal": {read: into(&s.Rehearsal, readRehearsal), previews: true},
	}}.check(r, p, v)
}

func readRehearsal(r *report, p place, v *value) *state.RehearsalLimits {
	var l state.RehearsalLimits
	rules{closed: true, known: table{
		"max_duration": {
			read: into(&l.MaxDuration, readTimeLimit("0 selects the default of one hour")), previews: true,
			doc: "time after which the job is stopped and the rehearsal fails (default 1h0m0s)",
		},
		"max_lock": {
			read: into(&l.MaxLock, readTimeLimit("0 means no limit")), previews: true,
			doc: "longest time for which one transaction may block the reads or writes of a table",
		},
		"max_growth": {read: into(&l.MaxGrowth, readSize), previews: true, doc: "size by which the database may grow"},
		"may_drop": {
			previews: true,
			doc: "the only tables and columns that the job may drop, rename, or add as required without a default, " +
				"as `TABLE` or `TABLE.COLUMN`; `[]` allows none",
			read: func(r *report, p place, v *value) {
				l.MayDrop = []string{}
				each(func(r *report, p place, v *value) { l.MayDrop = append(l.MayDrop, readText(r, p, v)) })(r, p, v)
			},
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

// stopLoneInstancesFirst selects stop-first updates for each single instance that has no clients, as docker compose
// does. No one waits for such an instance, and two of them may do their work twice, as two schedulers would.
func (b *builder) stopLoneInstancesFirst(spec state.Spec) {
	callers := b.callers(spec)
	for name, s := range spec.Services {
		config := b.project.Services[name]
		chosen := b.root.get("services").get(name).get("deploy").get("update_config").get("order") != nil
		single := s.Replicas == 1 && s.Autoscale == nil && !s.Global && !s.Stateful && !s.Once()
		paired := s.SidecarOf() != "" || len(spec.Sidecars(name)) > 0
		called := slices.ContainsFunc([]string{name, config.ContainerName, config.Hostname}, func(host string) bool {
			return slices.ContainsFunc(callers[host], func(caller string) bool { return caller != name })
		})
		if single && !chosen && !paired && !called && !expectsClients(s, config) {
			s.Update.StopFirst = true
			spec.Services[name] = s
		}
	}
}

// expectsClients reports whether a service's own keys show that it accepts connections.
func expectsClients(s state.Service, config types.ServiceConfig) bool {
	for _, network := range config.Networks {
		if network != nil && len(network.Aliases) > 0 {
			return true
		}
	}
	if check := config.HealthCheck; check != nil {
		if command := strings.Join(check.Test, " "); strings.Contains(command, "localhost") || strings.Contains(command, "127.0.0.1") {
			return true
		}
	}
	return s.Ingress != nil || s.Database != nil || s.EndpointMode != "" || len(config.Ports)+len(config.Expose) > 0
}
