package state

import "strings"

// Fault classifies a failure for decisions, which must not depend on the wording of its reason.
// It is empty in the reports from before stateformat.HostProofs.
type Fault string

// The faults.
const (
	// FaultOther is any failure that no decision treats specially.
	FaultOther Fault = "other"
	// FaultDiskFull and FaultNoImage keep a container from starting.
	FaultDiskFull Fault = "disk_full"
	FaultNoImage  Fault = "no_image"
	// FaultClone means that the standby's host could not copy the primary's data.
	FaultClone Fault = "clone"
	// FaultOtherDatabase means that a promotion found a database with another identifier.
	FaultOtherDatabase Fault = "other_database"
)

// LastFault returns the fault of the last failure. A report without one is classified by the wording of
// the earlier formats.
func (f FailureStreak) LastFault() Fault {
	switch {
	case f.Fault != "":
		return f.Fault
	case strings.Contains(f.Reason, "no space left on device"):
		return FaultDiskFull
	case strings.Contains(f.Reason, "image is not on this host"):
		return FaultNoImage
	}
	return FaultOther
}

// LastFault is like [FailureStreak.LastFault], for Error.
func (p Pair) LastFault() Fault {
	switch {
	case p.Fault == FaultClone && p.FaultHost != p.Standby.Host:
		return FaultOther
	case p.Fault != "":
		return p.Fault
	case p.Error == OtherDatabase:
		return FaultOtherDatabase
	case strings.Contains(p.Error, " on "+p.Standby.Host+": "):
		return FaultClone
	}
	return FaultOther
}

// setError replaces the error and drops its fault.
func (p *Pair) setError(reason string) {
	p.Error = reason
	p.Fault = ""
	p.FaultHost = ""
}
