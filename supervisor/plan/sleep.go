package plan

import "time"

// Queue describes the work of a service whose metric is read in another service.
type Queue struct {
	// Length is the latest value of the metric.
	Length float64
	// UnknownSince is the time since which the metric has had no value, or zero if it has a value.
	UnknownSince time.Time
	// IdleSince is the time since which the metric has been 0 and the instances' CPU idle, without
	// a gap in the reports. It is zero if that is not the case now.
	IdleSince time.Time
}
