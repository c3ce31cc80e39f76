package state

import (
	"slices"
	"time"

	"github.com/supervisord/supervisord/internal/state/stateformat"
)

// KeepMachineFor is how long the machine of a rehearsal is kept for inspection. With its boot
// and its deletion, it usually stays within two billed hours.
const KeepMachineFor = 90 * time.Minute

// MachineCheck is a check that the machine of a rehearsal must pass after it has joined.
type MachineCheck string

// The checks of a rehearsal.
const (
	// CheckDocker passes if the machine's Docker responds.
	CheckDocker MachineCheck = "docker"
	// CheckImage passes if the machine gets one of the project's images, and can create a container from it.
	CheckImage MachineCheck = "image"
	// CheckContainer passes if the machine runs a container with a published port.
	CheckContainer MachineCheck = "container"
	// CheckPorts passes if the machine and each permanent host reach each other's ports.
	CheckPorts MachineCheck = "ports"
)

// MachineChecks returns the checks of a rehearsal in order. There are none until all hosts support them.
func MachineChecks(c Cluster) []MachineCheck {
	if !c.Supports(stateformat.Billing) {
		return nil
	}
	return []MachineCheck{CheckDocker, CheckImage, CheckContainer, CheckPorts}
}

// NextCheck returns the check that the machine of a rehearsal must pass next, or "".
func (m Machine) NextCheck(c Cluster) MachineCheck {
	all := MachineChecks(c)
	if next := slices.Index(all, m.Checked) + 1; m.Rehearsal && next < len(all) {
		return all[next]
	}
	return ""
}

// Kept reports whether a machine has finished its rehearsal, and remains for inspection.
func (m Machine) Kept() bool { return !m.KeptUntil.IsZero() && m.Phase != MachineDeleting }

// KeepOr returns cmd, or the command that replaces it if the machine must be kept after its rehearsal.
func (m Machine) KeepOr(cmd DeleteMachine) Command {
	if !m.Keep || m.Kept() {
		return cmd
	}
	keep := KeepMachine{Name: cmd.Name}
	if cmd.Failed {
		keep.Failure = cmd.Reason
	}
	return keep
}

// PassMachineCheck records that the machine of a rehearsal has passed its next check.
type PassMachineCheck struct {
	Name  string       `json:"name"`
	Check MachineCheck `json:"check"`
	// Detail describes what was checked.
	Detail string `json:"detail,omitempty"`
}

func (cmd PassMachineCheck) apply(ch *change) error {
	m, err := ch.machineIn(cmd.Name, MachineDraining)
	if err != nil {
		return err
	}
	if cmd.Check == "" || cmd.Check != m.NextCheck(ch.Cluster) {
		return refuse("%q is not the next check of machine %s", cmd.Check, m.Name)
	}
	m.Checked = cmd.Check
	ch.Machines = ch.Machines.Put(m.Name, m)
	ch.event(Event{Kind: EventMachineChecked, Host: m.Name, Object: string(cmd.Check), Detail: cmd.Detail})
	return nil
}

// KeepMachine finishes a rehearsal, and leaves its machine in its phase for KeepMachineFor.
type KeepMachine struct {
	Name string `json:"name"`
	// Failure is the reason that the rehearsal failed, or "".
	Failure string `json:"failure,omitempty"`
}

func (cmd KeepMachine) apply(ch *change) error {
	m, err := ch.machine(cmd.Name)
	switch {
	case err != nil:
		return err
	case !m.Keep || m.Ordered.IsZero():
		return refuse("machine %s was not ordered for inspection", m.Name)
	case m.Kept() || m.Phase == MachineDeleting:
		return refuse("the rehearsal with machine %s is already over", m.Name)
	}
	m = ch.confirmMachine(m)
	if cmd.Failure != "" {
		ch.countMachineFailure(m, cmd.Failure)
	}
	ch.dropMachineToken(m.Name)
	m.KeptUntil = ch.now.Add(KeepMachineFor)
	m.Reason = "it is kept for inspection, and billed, until " + m.KeptUntil.UTC().Format("15:04 MST")
	ch.Machines = ch.Machines.Put(m.Name, m)
	ch.event(Event{Kind: EventMachineKept, Host: m.Name, Duration: KeepMachineFor})
	return nil
}
