package compose

import (
	"cmp"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/supervisord/supervisord/backup"
	"github.com/supervisord/supervisord/internal/state"
)

// defaultAttempts is the number of attempts for a job with restart: on-failure
// and no explicit count. Its dependencies may still be starting.
const defaultAttempts = 3

const restartForms = "no, on-failure, always or unless-stopped"

func restart(r *report, p place, v *value) {
	policy, attempts, limited := strings.Cut(v.text, ":")
	n, err := strconv.Atoi(attempts)
	switch {
	case v.kind != scalarKind:
		r.wrongKind(p, v, restartForms)
	case limited && policy == types.RestartPolicyOnFailure && err == nil && n > 0:
	default:
		oneOf(types.RestartPolicyNo, types.RestartPolicyOnFailure, types.RestartPolicyAlways, types.RestartPolicyUnlessStopped)(r, p, v)
	}
}

// restartOf returns the restart policy, and the number of runs that may fail, which is 0 if unset. The loader
// has merged a known condition of deploy.restart_policy into restart.
func restartOf(s types.ServiceConfig) (policy string, attempts int) {
	policy, text, _ := strings.Cut(s.Restart, ":")
	// An invalid number has already been reported.
	attempts, _ = strconv.Atoi(text)
	if s.Deploy == nil || s.Deploy.RestartPolicy == nil {
		return policy, attempts
	}
	if most := s.Deploy.RestartPolicy.MaxAttempts; most != nil {
		attempts = int(min(*most, maxInstances))
	}
	if s.Deploy.RestartPolicy.Condition == "none" {
		return types.RestartPolicyNo, attempts
	}
	return cmp.Or(policy, types.RestartPolicyAlways), attempts
}

// jobs identifies the services that run to completion.
type jobs struct {
	*report
	awaited map[string]bool
	// project may be nil.
	project *types.Project
}

// of returns the job settings of a service that runs to completion, or nil. A
// service is a job if another service waits for its completion, or if its
// restart policy lets it exit and nothing indicates that it is a server.
func (b jobs) of(p place, s state.Service, config types.ServiceConfig) *state.Job {
	policy, attempts := restartOf(config)
	if policy == types.RestartPolicyOnFailure && attempts == 0 {
		attempts = defaultAttempts
	}
	switch {
	case b.awaited[s.Name]:
		if policy == types.RestartPolicyAlways || policy == types.RestartPolicyUnlessStopped {
			b.warn(p.child("restart"), "has no effect: another service waits for this one to complete, so it runs once per release")
		}
		return &state.Job{Attempts: max(1, attempts)}
	case policy == types.RestartPolicyAlways || policy == types.RestartPolicyUnlessStopped:
		return nil
	case b.onlySeemsToServe(s, config):
		// The lender may have passed on its restart policy too, which then says nothing about this service.
		if lender, _ := restartOf(b.lenderOf(config)); policy == types.RestartPolicyNo && lender != policy {
			return &state.Job{Attempts: 1}
		}
	case serves(s, config):
		if policy == types.RestartPolicyNo && s.Global {
			b.warn(p.child("restart"), "has no effect: the service is global, so an instance that exits is replaced")
		} else if policy == types.RestartPolicyNo {
			b.warn(p.child("restart"), "has no effect: the service has ports or a health check, so an instance that exits is replaced")
		}
		return nil
	case policy == types.RestartPolicyNo:
		return &state.Job{Attempts: 1}
	}
	return &state.Job{Endless: true}
}

// readJobSchedule reads x-schedule, a cron line or:
//
//	cron: "0 4 * * *"
//	timezone: Europe/Berlin
//	timeout: 30m
func readJobSchedule(r *report, p place, v *value) *state.Job {
	job := &state.Job{Attempts: 1}
	inside := rules{closed: true, known: table{
		"cron": {
			previews: true,
			doc:      "when the service runs; `x-schedule: \"0 4 * * *\"` is the same as `cron` alone",
			read: func(r *report, p place, field *value) {
				str(r, p, field)
				job.Schedule = readSchedule(r, p, field, zoneOf(v))
			},
		},
		"timezone": {read: into(&job.Timezone, readTimezone), previews: true, doc: "time zone of the schedule (default UTC)"},
		"timeout": {
			read: into(&job.Timeout, readDuration), previews: true,
			doc: "how long a run may take before it is stopped and counted as failed (default: no limit)",
		},
	}}
	forms{scalar: func(r *report, p place, v *value) {
		str(r, p, v)
		job.Schedule = readSchedule(r, p, v, "")
	}, mapping: inside.check, want: wantSchedule}.check(r, p, v)
	if v.kind == mapKind && v.get("cron") == nil {
		r.path(p.child("cron"), "missing", wantSchedule)
	}
	return job
}

// zoneOf returns the timezone key of v if it is valid and "" otherwise, because
// an invalid zone would prevent parsing the schedule.
func zoneOf(v *value) string {
	zone := v.get("timezone")
	if zone == nil {
		return ""
	}
	if _, err := backup.ParseSchedule("@daily", zone.text); err != nil {
		return ""
	}
	return zone.text
}

// scheduled completes a scheduled job. It rejects settings that need a
// long-running service, and other services waiting for the job.
func (b jobs) scheduled(p place, s state.Service, config types.ServiceConfig, job *state.Job) *state.Job {
	at := p.child("x-schedule")
	_, attempts := restartOf(config)
	job.Attempts = max(1, attempts)
	switch {
	case b.awaited[s.Name]:
		b.path(at, "another service waits for this one to complete, so it runs with each release and cannot also be scheduled",
			"a separate service for the schedule, or no x-schedule")
	case s.Ingress != nil || s.Autoscale != nil || s.Database != nil || s.Replicas > 1 || len(config.Ports) > 0:
		b.path(at, "the service has ports, an ingress, a database or several instances, so it is not a job", "x-schedule on a separate service")
	}
	return job
}

// awaitedServices returns the services whose completion an enabled service waits
// for.
func awaitedServices(project *types.Project) map[string]bool {
	if project == nil {
		return nil
	}
	awaited := map[string]bool{}
	for _, s := range project.Services {
		for name, d := range s.DependsOn {
			awaited[name] = awaited[name] || d.Condition == types.ServiceConditionCompletedSuccessfully
		}
	}
	return awaited
}

// onlySeemsToServe reports whether a service's only marks of a server are those of another service, as with a
// YAML anchor or extends, and no service waits for its health check.
func (b jobs) onlySeemsToServe(s state.Service, config types.ServiceConfig) bool {
	unmarked := config
	unmarked.HealthCheck, unmarked.Expose = nil, nil
	if !serves(s, config) || serves(s, unmarked) || b.lenderOf(config).Name == "" {
		return false
	}
	for _, other := range b.project.Services {
		if other.DependsOn[config.Name].Condition == types.ServiceConditionHealthy {
			return false
		}
	}
	return true
}

// lenderOf returns a service that has the same image, health check and exposed ports as one with a command,
// but runs another command. It prefers a service with another restart policy, and returns the zero value if there is none.
func (b jobs) lenderOf(config types.ServiceConfig) (lender types.ServiceConfig) {
	command := slices.Concat(config.Entrypoint, config.Command)
	if b.project == nil || len(command) == 0 {
		return lender
	}
	for _, name := range b.project.ServiceNames() {
		other := b.project.Services[name]
		same := other.Image == config.Image && reflect.DeepEqual(other.HealthCheck, config.HealthCheck) &&
			(len(config.Expose) == 0 || slices.Equal(other.Expose, config.Expose))
		preferred := lender.Name == "" || other.Restart != config.Restart
		if same && preferred && !slices.Equal(slices.Concat(other.Entrypoint, other.Command), command) {
			lender = other
		}
	}
	return lender
}

// serves reports whether a service appears to be a server.
func serves(s state.Service, config types.ServiceConfig) bool {
	checked := config.HealthCheck != nil && !config.HealthCheck.Disable
	return s.Ingress != nil || s.Autoscale != nil || s.Database != nil || checked || s.Replicas > 1 || s.Global ||
		len(config.Ports) > 0 || len(config.Expose) > 0
}

// check rejects settings that a job cannot have.
func (b jobs) check(p place, s state.Service) {
	if !s.Once() {
		if s.Update.LockWait > 0 {
			b.path(p.child("x-deploy", "lock_wait"), "applies only to a job, and this service may keep running",
				`the key on the job that runs the migrations, or restart: "no"`)
		}
		return
	}
	switch {
	case s.Ingress != nil:
		b.path(p.child("x-ingress"), "another service waits for this one to complete, so it cannot serve requests",
			"condition: service_healthy in that service, or no x-ingress")
	case s.Autoscale != nil:
		b.path(p.child("x-autoscale"), "another service waits for this one to complete, so it runs once",
			"condition: service_healthy in that service, or no x-autoscale")
	case s.Replicas > 1:
		b.path(p.child("deploy", "replicas"), strconv.Itoa(s.Replicas)+": a job runs once per release", "1")
	}
}
