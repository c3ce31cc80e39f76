package state

import (
	"slices"
	"time"
)

// EventHostRebooting reports that Host starts a planned reboot.
const EventHostRebooting EventKind = "host_rebooting"

// Reboot is the last planned reboot of a host.
type Reboot struct {
	// Boot identifies the boot that the reboot ends. It is empty if the reboot was not announced.
	Boot  string    `json:"boot,omitempty"`
	Began time.Time `json:"began"`
	// Ended is zero until the host's daemon runs in another boot.
	Ended time.Time `json:"ended,omitzero"`
}

// InProgress reports whether the host has yet to return.
func (r Reboot) InProgress() bool { return r.Boot != "" && r.Ended.IsZero() }

// AnnounceReboot records that a host is shutting down in order to reboot. It drains the host, unless
// another host is lost or rebooting: the cluster could then not finish a switch.
type AnnounceReboot struct {
	Host string `json:"host"`
	Boot string `json:"boot"`
}

func (cmd AnnounceReboot) apply(ch *change) error {
	h, err := ch.permanentHost(cmd.Host)
	if err != nil {
		return err
	}
	if cmd.Boot == "" {
		return refuse("a reboot requires the ID of the boot")
	}
	if h = ch.beginReboot(h, cmd.Boot); !ch.otherHostIsOut(h.Name) {
		ch.drainForReboot(h)
	}
	return nil
}

func (ch *change) otherHostIsOut(host string) bool {
	return slices.ContainsFunc(ch.PermanentHosts(), func(h Host) bool { return h.Name != host && (h.IsLost() || h.Reboot.InProgress()) })
}

func (ch *change) beginReboot(h Host, boot string) Host {
	if h.Reboot.Boot != boot || !h.Reboot.InProgress() {
		h.Reboot = Reboot{Boot: boot, Began: ch.now}
		ch.Hosts = ch.Hosts.Put(h.Name, h)
		ch.event(Event{Kind: EventHostRebooting, Host: h.Name})
	}
	return h
}

// drainForReboot drains a host until it reports that it works again. It leaves an operator's drain
// as it is, and does nothing if no other permanent host could take the instances.
func (ch *change) drainForReboot(h Host) {
	for _, other := range ch.PermanentHosts() {
		if !h.Draining && other.Name != h.Name && !other.IsLost() && !other.Draining {
			h.AutoResume = true
			ch.setDraining(h, true)
			return
		}
	}
}

// ReportBoot is a host's report after a planned reboot or a round of maintenance. If Boot is new, it
// ends the reboot.
type ReportBoot struct {
	Host string `json:"host"`
	Boot string `json:"boot"`
	// Works means that Docker and nginx respond, and that no update or reboot is pending. It
	// ends a drain that was not the operator's.
	Works bool `json:"works,omitempty"`
}

func (cmd ReportBoot) apply(ch *change) error {
	h, err := ch.host(cmd.Host)
	if err != nil {
		return err
	}
	m := &ch.Maintenance
	if m.Phase == MaintenanceRebooting && m.Host() == h.Name && m.Boot != cmd.Boot {
		m.Phase = MaintenanceChecking
		m.Since = ch.now
	}
	works := cmd.Works && !m.Holds(h.Name)
	if h.Reboot.InProgress() && (h.Reboot.Boot != cmd.Boot || works) {
		h.Reboot.Ended = ch.now
		ch.Hosts = ch.Hosts.Put(h.Name, h)
	}
	if works && h.AutoResume {
		h.AutoResume = false
		ch.setDraining(h, false)
	}
	return nil
}
