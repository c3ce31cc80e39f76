package state

import "time"

// Rest records that an operator has stopped a service. The service's count is
// preserved for when it starts again.
type Rest struct {
	By    string    `json:"by"`
	Since time.Time `json:"since"`
	// Scope requires stateformat.ExactDeploys.
	Scope StopScope `json:"scope,omitempty"`
}

// Restart records the last time that an operator restarted all instances of a
// service.
type Restart struct {
	By    string       `json:"by"`
	Began time.Time    `json:"began"`
	State RestartState `json:"state"`
	// Failed counts the new instances that failed. Why is the reason the
	// restart ended early.
	Failed int       `json:"failed,omitempty"`
	Why    string    `json:"why,omitempty"`
	Ended  time.Time `json:"ended,omitzero"`
}

// RestartState is the status of a restart.
type RestartState string

// Restart states.
const (
	// RestartRolling means that instances are being replaced.
	RestartRolling RestartState = "rolling"
	// RestartDone means that all instances have been replaced and are serving.
	RestartDone RestartState = "done"
	// RestartFailed means that new instances failed or the deadline passed, and
	// the remaining old instances were kept.
	RestartFailed RestartState = "failed"
	// RestartSuperseded means that a release or a stop intervened.
	RestartSuperseded RestartState = "superseded"
)

// StopService removes all instances of a service until it is started again.
type StopService struct {
	Service string `json:"service"`
	By      string `json:"by"`
	// Down marks the stop as part of a down. It requires stateformat.ExactDeploys.
	Down bool `json:"down,omitempty" since:"24"`
}

// StartService starts a service that is stopped or asleep, or a worker that has exited.
type StartService struct {
	Service string `json:"service"`
	By      string `json:"by"`
}

// RestartService replaces all instances of a service with new ones of the same
// definition, in the same way as a release.
type RestartService struct {
	Service string `json:"service"`
	By      string `json:"by"`
}

// FinishRestart records that all instances have been replaced.
type FinishRestart struct {
	Service string `json:"service"`
}

// Stopped reports whether an operator has stopped the service.
func (s Scale) Stopped() bool { return s.Rest != nil }

// Wanted returns the effective desired count, which is 0 while the service is
// stopped or asleep.
func (s Scale) Wanted() int {
	if s.Stopped() || s.Asleep {
		return 0
	}
	return s.Desired
}

// Restarting reports whether a restart is in progress.
func (s Scale) Restarting() bool { return s.Restart != nil && s.Restart.State == RestartRolling }

func (cmd StopService) apply(ch *change) error {
	scale, err := ch.scale(cmd.Service)
	if err != nil {
		return err
	}
	// A stop by name outlasts a down.
	scope := cmd.scope(ch.Cluster)
	if scale.Stopped() && (scope != StopOfService || scale.Rest.Scope == scope) {
		return refuse("%s was already stopped by %s", cmd.Service, scale.Rest.By)
	}
	ch.recordTried()
	ch.endRestart(cmd.Service, RestartSuperseded, cmd.By+" has stopped the service")
	ch.setRest(cmd.Service, Rest{By: cmd.By, Since: ch.now, Scope: scope})
	ch.event(Event{Kind: EventServiceStopped, Service: cmd.Service, By: cmd.By})
	return nil
}

func (cmd StartService) apply(ch *change) error {
	scale, err := ch.scale(cmd.Service)
	if err != nil {
		return err
	}
	if resumed := (jobs{ch}).resumeWorker(cmd.Service); !resumed && !scale.Stopped() && !ch.Asleep(cmd.Service) {
		return refuse("%s is not stopped", cmd.Service)
	}
	scale.Rest = nil
	ch.Scales = ch.Scales.Put(cmd.Service, scale)
	// Clear the backoff, so that the service is tried immediately.
	ch.Failures = ch.Failures.Delete(cmd.Service)
	ch.event(Event{Kind: EventServiceStarted, Service: cmd.Service, By: cmd.By, Count: scale.Desired})
	ch.wake(cmd.Service, "a start by "+cmd.By)
	return nil
}

func (cmd RestartService) apply(ch *change) error {
	scale, err := ch.scale(cmd.Service)
	switch s := ch.Spec.Services[cmd.Service]; {
	case err != nil:
		return err
	case scale.Stopped():
		return refuse("%s is stopped; start it instead", cmd.Service)
	case s.Once():
		return refuse("%s is a job; use supervisord run-job %[1]s to run it again", cmd.Service)
	case scale.Restarting():
		return refuse("%s is already being restarted by %s", cmd.Service, scale.Restart.By)
	case ch.Rollout.Paused && ch.Rollout.Of(cmd.Service):
		return refuse("the rollout of revision %d is paused; resume it, deploy another revision or roll back first", ch.Rollout.Revision)
	case ch.Rollout.Of(cmd.Service):
		return refuse("revision %d is being rolled out, which replaces the instances of %s", ch.Rollout.Revision, cmd.Service)
	}
	replaced := 0
	for i := range ch.Replicas(cmd.Service) {
		if i.IsAdopted() {
			return refuse("%s has adopted containers; run supervisord adopt finish %s to replace them", cmd.Service, cmd.Service)
		}
		if i.Active() {
			i.Restart = cmd.By
			ch.Instances = ch.Instances.Put(i.ID, i)
			replaced++
		} else if i.Reusable {
			i = ch.reconfirmRoutes(i)
			i.Reusable = false
			ch.Instances = ch.Instances.Put(i.ID, i)
		}
	}
	jobs{ch}.resumeWorker(cmd.Service)
	scale.Restart = &Restart{By: cmd.By, Began: ch.now, State: RestartRolling}
	ch.Scales = ch.Scales.Put(cmd.Service, scale)
	ch.Failures = ch.Failures.Delete(cmd.Service)
	ch.event(Event{Kind: EventServiceRestarting, Service: cmd.Service, By: cmd.By, Count: replaced})
	return nil
}

func (cmd FinishRestart) apply(ch *change) error {
	scale, err := ch.scale(cmd.Service)
	if err != nil {
		return err
	}
	if !scale.Restarting() {
		return refuse("%s is not being restarted", cmd.Service)
	}
	ch.endRestart(cmd.Service, RestartDone, "")
	ch.restartDependents([]string{cmd.Service})
	return nil
}

// scale returns the Scale of a service, which must be in the spec.
func (ch *change) scale(service string) (Scale, error) {
	if _, ok := ch.Spec.Services[service]; !ok {
		return Scale{}, refuse("service %q not found", service)
	}
	scale, _ := ch.Scales.Get(service)
	scale.Service = service
	return scale, nil
}

// endRestart ends a restart in progress. Instances that have not been replaced
// yet stay.
func (ch *change) endRestart(service string, as RestartState, why string) {
	scale, _ := ch.Scales.Get(service)
	if !scale.Restarting() {
		return
	}
	for i := range ch.Of(service) {
		if i.Restart != "" && i.Active() {
			i.Restart = ""
			ch.Instances = ch.Instances.Put(i.ID, i)
		}
	}
	r := *scale.Restart
	r.State = as
	r.Why = why
	r.Ended = ch.now
	scale.Restart = &r
	ch.Scales = ch.Scales.Put(service, scale)
	if !ch.Rollout.Of(service) {
		ch.forgetProgress(service)
	}
	ch.event(Event{Kind: EventServiceRestarted, Service: service, By: r.By, Reason: why, Duration: ch.now.Sub(r.Began), Severity: severityOfRestart(as)})
}

func severityOfRestart(s RestartState) Severity {
	if s == RestartFailed {
		return SeverityError
	}
	return SeverityInfo
}

// countRestartFailure counts a failed new instance, and fails the restart by
// the same rule as a release.
func (ch *change) countRestartFailure(i Instance, reason string) {
	scale, _ := ch.Scales.Get(i.Service)
	if !scale.Restarting() || i.Restart != "" {
		return
	}
	r := *scale.Restart
	r.Failed++
	scale.Restart = &r
	ch.Scales = ch.Scales.Put(i.Service, scale)
	if !ch.Spec.Services[i.Service].Update.Tolerates(r.Failed, scale.Desired) {
		ch.endRestart(i.Service, RestartFailed, i.Name+" on "+i.Host+" failed: "+reason)
	}
}
