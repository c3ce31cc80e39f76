package state

// The types and the command in this file require stateformat.Work.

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

func (s Service) hasHooks() bool { return len(s.Container.PostStart)+len(s.Container.PreStop) > 0 }

func redactedHooks(hooks []Hook) (all []Hook) {
	for _, h := range hooks {
		h.Environment = Container{Environment: h.Environment}.Redacted().Environment
		all = append(all, h)
	}
	return all
}
