package state

import "time"

// EventHookFailed reports a hook whose failure does not fail its instance.
const EventHookFailed EventKind = "hook_failed"

// Hook is an entry of post_start or pre_stop: a command that runs in an instance's container.
type Hook struct {
	Command    []string `json:"command"`
	User       string   `json:"user,omitempty"`
	Privileged bool     `json:"privileged,omitempty"`
	WorkingDir string   `json:"working_dir,omitempty"`
	// Environment holds sorted "NAME=value" strings. A name without a value unsets the container's variable.
	Environment []string `json:"environment,omitempty"`
}

// FinishHooks records that the post_start or pre_stop hooks of an instance have run, so that a
// daemon that restarts does not run them again.
type FinishHooks struct {
	ID      string `json:"id"`
	PreStop bool   `json:"pre_stop,omitempty"`
}

func (cmd FinishHooks) apply(ch *change) error {
	i, ok := ch.Instances.Get(cmd.ID)
	switch {
	case !ok:
		return refuse("instance %q not found", cmd.ID)
	case cmd.PreStop && i.Active():
		return refuse("%s is %s and is not stopping", i.Name, i.Phase)
	case cmd.PreStop:
		i.PreStopDone = true
	default:
		i.PostStartDone = true
	}
	ch.Instances = ch.Instances.Put(i.ID, i)
	return nil
}

func redactedHooks(hooks []Hook) (all []Hook) {
	for _, h := range hooks {
		h.Environment = Container{Environment: h.Environment}.Redacted().Environment
		all = append(all, h)
	}
	return all
}

// AwaitsPostStart reports whether an instance has started and its post_start hooks have yet to finish.
// docker compose has run the hooks of an adopted container, and a standby is read-only.
func AwaitsPostStart(c Cluster, i Instance) bool {
	if i.Phase != Starting || i.PostStartDone || i.Returning() || i.Role == RoleStandby {
		return false
	}
	own, _ := c.OwnDefinition(i)
	return len(own.Container.PostStart) > 0
}

// AwaitsPreStop reports whether the pre_stop hooks of the definition s must run before an instance stops. A stateful
// instance that has failed may have been replaced elsewhere, so nothing may delay its stop.
func AwaitsPreStop(s Service, i Instance) bool {
	outstanding := len(s.Container.PreStop) > 0 && !i.PreStopDone
	return outstanding && i.Role != RoleStandby && (!s.Stateful || i.Phase != Failed)
}

// PostStartTimeout returns the time that all post_start hooks of an instance have together, or 0 if it has none.
func PostStartTimeout(s Service) time.Duration {
	if len(s.Container.PostStart) == 0 {
		return 0
	}
	return s.StartTimeout()
}

// minPreStop is the shortest timeout of pre_stop. It equals the longest grace period of a preview, for whose
// memory production may be waiting.
const minPreStop = 30 * time.Second

// PreStopTimeout is like PostStartTimeout. The grace period starts afterward, as in docker compose.
func PreStopTimeout(s Service) time.Duration {
	if len(s.Container.PreStop) == 0 {
		return 0
	}
	return max(s.GracePeriod(), minPreStop)
}
