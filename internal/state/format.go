package state

import (
	"errors"
	"fmt"
	"strings"

	"github.com/supervisord/supervisord/internal/state/stateformat"
)

// Format is the version of the command set that this daemon supports. A daemon
// cannot apply a command that it does not support, so a command is proposed
// only once every host in the cluster supports it. During a rolling upgrade,
// new features wait for the last host.
const Format = stateformat.ExactDeploys

// Formats that other modules can pass to Supports. This module uses the names in package stateformat.
const (
	// StageFormat is the format that records the stages of updates, and that can start
	// instances of the last good revision during a release.
	StageFormat = stateformat.Stages
	// CheckoutFormat is the format that stores directories, htpasswd files and the provenance of values
	// with a revision, and that omits known contents from the Raft log.
	CheckoutFormat = stateformat.Checkouts
	// FitnessFormat introduced the limits and the fitness of standbys.
	FitnessFormat = stateformat.Checkouts
)

// Supports reports whether every host supports a format. Fields that require
// the format take effect only then.
func (c Cluster) Supports(format int) bool {
	for h := range c.Hosts.Values() {
		if !h.supports(format) {
			return false
		}
	}
	return true
}

// supports reports whether the host's daemon supports a format. A host that
// registered no format supports stateformat.Initial.
func (h Host) supports(format int) bool { return max(1, h.Format) >= format }

// formatted is implemented by commands whose content may require a later format
// than their kind.
type formatted interface {
	// format returns the earliest format that supports all of the command's
	// content.
	format() int
}

// formatOf finds these commands with a type assertion, which would fail silently.
var _ = []formatted{
	AddAPIToken{}, AddToken{}, Admit{}, AdvancePair{}, BeginTask{}, ClearAlert{}, Drain{}, DrainHost{}, Fail{}, FinishRollout{},
	FinishTask{}, InProject{}, Park{}, Place{}, RaiseAlert{}, RegisterHost{}, ReportHealth{}, SetSpec{}, StartCanary{},
	PruneNow{}, RollBack{}, FailCertOrder{}, WakeService{}, RequestMachine{}, DrainMachine{}, PrepareRollback{}, ReportRewind{},
	ResumeRollout{}, ConfirmRoutes{}, SkipReleaseBackup{}, StopService{}, ReportSlowStart{},
}

// ErrOlderHosts is wrapped by the error for a command that cannot be proposed
// yet.
var ErrOlderHosts = errors.New("some hosts run a version that does not support this")

// CanPropose returns an ErrOlderHosts that names the hosts that could not apply
// cmd, or nil if there are none. Lost hosts count, because they may return with
// the same version.
func (c Cluster) CanPropose(cmd Command) error {
	needs := formatOf(c.Scoped(cmd))
	var older []string
	for h := range c.Hosts.Values() {
		if !h.supports(needs) {
			older = append(older, fmt.Sprintf("%s runs %s", h.Name, h.Version))
		}
	}
	if len(older) == 0 {
		return nil
	}
	return fmt.Errorf("%s: %w: %s", Kind(cmd), ErrOlderHosts, strings.Join(older, ", "))
}

// formatOf returns the format that a command and its content require.
func formatOf(cmd Command) int {
	needs := definitionOf(cmd).since
	if f, ok := cmd.(formatted); ok {
		needs = max(needs, f.format())
	}
	return needs
}

func (cmd Fail) format() int {
	if cmd.Exited {
		return stateformat.ExactDeploys
	}
	if cmd.Fault != "" {
		return stateformat.HostProofs
	}
	if cmd.OutOfMemory {
		return stateformat.Avoidance
	}
	if cmd.Phase != "" {
		return stateformat.Migrations
	}
	return operationsFormatIf(cmd.Stopped)
}

func (cmd ConfirmRoutes) format() int {
	for _, status := range cmd.Files {
		if status.Link != (ImageLink{}) {
			return stateformat.ExactDeploys
		}
	}
	if len(cmd.Files) > 0 {
		return stateformat.ImageFiles
	}
	return stateformat.Initial
}

func (cmd Place) format() int {
	if cmd.Owner != "" {
		return stateformat.Capacity
	}
	if cmd.Fallback {
		return stateformat.Stages
	}
	if cmd.Desired > 0 {
		return stateformat.Facts
	}
	return operationsFormatIf(cmd.Spare)
}

func (cmd Drain) format() int {
	if cmd.Reserve || cmd.AfterJobs || cmd.Urgent {
		return stateformat.Avoidance
	}
	if cmd.Asleep {
		return stateformat.HostPool
	}
	return operationsFormatIf(cmd.Park)
}

func (cmd Park) format() int {
	if cmd.UnroutedIndex != 0 {
		return stateformat.Files
	}
	return stateformat.Initial
}

func (cmd RegisterHost) format() int {
	if cmd.Platform != "" {
		return stateformat.Lifecycle
	}
	return stateformat.Initial
}
