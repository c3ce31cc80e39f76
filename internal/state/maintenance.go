package state

import (
	"slices"
	"time"
)

// Events of maintenance.
const (
	// EventMaintenanceStarted lists the hosts in Names, and the services that will be down in Detail.
	EventMaintenanceStarted EventKind = "maintenance_started"
	// EventHostMaintained reports that Host serves again after its update and reboot.
	EventHostMaintained      EventKind = "host_maintained"
	EventMaintenanceFinished EventKind = "maintenance_finished"
	// EventMaintenanceStopped reports that a round has failed for Reason, or was canceled By an operator.
	EventMaintenanceStopped EventKind = "maintenance_stopped"
)

// MaintenanceSettings is x-supervisor.maintenance.
type MaintenanceSettings struct {
	// Schedule is empty if only operators start rounds. An empty Timezone means UTC.
	Schedule string `json:"schedule,omitempty"`
	Timezone string `json:"timezone,omitempty"`
	// Exec is the update command with its arguments. If it is empty, the hosts only reboot.
	Exec []string `json:"exec,omitempty"`
}

// MaintenanceGap is the shortest time between the starts of two scheduled rounds.
const MaintenanceGap = 4 * time.Hour

// Maintenance is the current or last round, which updates and reboots hosts one at a time.
type Maintenance struct {
	// ID is the Raft log index at which the round started.
	ID uint64 `json:"id,omitempty"`
	By string `json:"by,omitempty"`
	// Hosts are the round's hosts in order, and Done counts those that are finished.
	Hosts []string `json:"hosts,omitempty"`
	Done  int      `json:"done,omitempty"`
	// Phase is the progress of the current host. It is empty once the round has ended.
	// Since is the start of the phase, or the end of the round.
	Phase MaintenancePhase `json:"phase,omitempty"`
	Since time.Time        `json:"since,omitzero"`
	// Boot identifies the boot in which the current host is updated.
	Boot string `json:"boot,omitempty"`
	// Error is the reason why the round failed. Canceled is set if an operator has ended the round
	// or has dismissed its failure.
	Error    string `json:"error,omitempty"`
	Canceled bool   `json:"canceled,omitempty"`
	// Next is the start of the next window, as computed from Schedule.
	Schedule string    `json:"schedule,omitempty"`
	Next     time.Time `json:"next,omitzero"`
}

// MaintenancePhase is the progress of one host in a round.
type MaintenancePhase string

// The phases, in order.
const (
	// MaintenanceWaiting means that the host is untouched until the cluster is healthy.
	MaintenanceWaiting  MaintenancePhase = "waiting"
	MaintenanceDraining MaintenancePhase = "draining"
	MaintenanceUpdating MaintenancePhase = "updating"
	// MaintenanceUpdated means that the leader checks again whether a reboot is safe.
	MaintenanceUpdated   MaintenancePhase = "updated"
	MaintenanceRebooting MaintenancePhase = "rebooting"
	// MaintenanceChecking means that the host is back, and that the cluster must become healthy again.
	MaintenanceChecking MaintenancePhase = "checking"
)

// Host returns the host at which the round is or has stopped, or "" if all hosts are done.
func (m Maintenance) Host() string {
	if m.Done >= len(m.Hosts) {
		return ""
	}
	return m.Hosts[m.Done]
}

// Holds reports whether the round has taken a host out of service, and the host is not back yet.
func (m Maintenance) Holds(host string) bool {
	return m.Host() == host && m.Phase != "" && m.Phase != MaintenanceWaiting && m.Phase != MaintenanceChecking
}

// ScheduleMaintenance sets the start of the next window.
type ScheduleMaintenance struct {
	Schedule string    `json:"schedule,omitempty"`
	Next     time.Time `json:"next,omitzero"`
}

func (cmd ScheduleMaintenance) apply(ch *change) error {
	ch.Maintenance.Schedule = cmd.Schedule
	ch.Maintenance.Next = cmd.Next
	return nil
}

// StartMaintenance starts a round.
type StartMaintenance struct {
	By    string   `json:"by"`
	Hosts []string `json:"hosts"`
	// Down names the services that will be down.
	Down string `json:"down,omitempty"`
}

func (cmd StartMaintenance) apply(ch *change) error {
	m := ch.Maintenance
	if m.Phase != "" {
		return refuse("a round of maintenance is in progress, at host %s", m.Host())
	}
	if len(cmd.Hosts) == 0 {
		return refuse("a round of maintenance requires a host")
	}
	for _, name := range cmd.Hosts {
		if _, err := ch.permanentHost(name); err != nil {
			return err
		}
	}
	ch.Maintenance = Maintenance{
		ID: ch.index, By: cmd.By, Hosts: slices.Clone(cmd.Hosts), Phase: MaintenanceWaiting, Since: ch.now, Schedule: m.Schedule, Next: m.Next,
	}
	ch.event(Event{Kind: EventMaintenanceStarted, By: cmd.By, Names: slices.Clone(cmd.Hosts), Detail: cmd.Down})
	return nil
}

// AdvanceMaintenance ends a phase. It is rejected unless the round ID is at Host and Phase. The
// phase MaintenanceRebooting succeeds only through ReportBoot.
type AdvanceMaintenance struct {
	ID    uint64           `json:"id"`
	Host  string           `json:"host"`
	Phase MaintenancePhase `json:"phase"`
	// Boot is the host's current boot. It is required at the end of MaintenanceDraining.
	Boot string `json:"boot,omitempty"`
	// Error fails the round.
	Error string `json:"error,omitempty"`
}

func (cmd AdvanceMaintenance) apply(ch *change) error {
	m := &ch.Maintenance
	if m.ID != cmd.ID || m.Phase == "" || m.Phase != cmd.Phase || m.Host() != cmd.Host {
		return refuse("the round of maintenance has changed")
	}
	if cmd.Error == "" && (m.Phase == MaintenanceDraining || m.Phase == MaintenanceUpdated) {
		if err := ch.checkOverlap(Operation{Kind: OperationReboot, Host: cmd.Host}); err != nil {
			return err
		}
	}
	h, known := ch.Hosts.Get(cmd.Host)
	switch {
	case cmd.Error != "":
		ch.stopMaintenance(cmd.Error, "")
		return nil
	case !known || h.IsLost():
		return refuse("host %s is lost", cmd.Host)
	case m.Phase == MaintenanceWaiting:
		m.Phase = MaintenanceDraining
		ch.drainForReboot(h)
	case m.Phase == MaintenanceDraining && cmd.Boot != "":
		m.Phase = MaintenanceUpdating
		m.Boot = cmd.Boot
	case m.Phase == MaintenanceUpdating:
		m.Phase = MaintenanceUpdated
	case m.Phase == MaintenanceUpdated && ch.otherHostIsOut(h.Name):
		return refuse("another host is lost or rebooting")
	case m.Phase == MaintenanceUpdated:
		m.Phase = MaintenanceRebooting
		ch.beginReboot(h, m.Boot)
	case m.Phase == MaintenanceChecking:
		ch.event(Event{Kind: EventHostMaintained, Host: h.Name})
		if m.Phase, m.Boot, m.Done = MaintenanceWaiting, "", m.Done+1; m.Host() == "" {
			m.Phase = ""
			ch.event(Event{Kind: EventMaintenanceFinished, Names: slices.Clone(m.Hosts)})
		}
	default:
		return refuse("host %s cannot leave the phase %q this way", h.Name, m.Phase)
	}
	m.Since = ch.now
	return nil
}

// CancelMaintenance ends the current round, or dismisses the failure of the last one. An update or a
// reboot that has started continues.
type CancelMaintenance struct {
	By string `json:"by"`
}

func (cmd CancelMaintenance) apply(ch *change) error {
	switch m := ch.Maintenance; {
	case m.Phase != "":
		ch.stopMaintenance("", cmd.By)
	case m.Error == "" || m.Canceled:
		return refuse("no round of maintenance is in progress or has failed")
	}
	ch.Maintenance.Canceled = true
	return nil
}

// stopMaintenance ends a round early. The current host ends its own drain once it works.
func (ch *change) stopMaintenance(reason, by string) {
	m := &ch.Maintenance
	e := Event{Kind: EventMaintenanceStopped, Host: m.Host(), Reason: reason, By: by}
	if reason != "" {
		e.Severity = SeverityError
	}
	if h, known := ch.Hosts.Get(m.Host()); known && reason != "" {
		// The host's problems are no longer expected.
		h.Reboot = Reboot{}
		ch.Hosts = ch.Hosts.Put(h.Name, h)
	}
	m.Phase = ""
	m.Since = ch.now
	m.Error = reason
	ch.event(e)
}

// setBack shifts the times of a round. The next window follows the calendar.
func (m Maintenance) setBack(s shift) Maintenance {
	if m.Since = shiftedOne(s, m.Since); s.was.Sub(s.now) > rearmedAfter {
		m.Schedule = ""
	}
	return m
}
