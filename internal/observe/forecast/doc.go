// Package forecast makes estimates from recorded history while this host is the
// leader: how an edit to the scaling settings would have changed the last 24
// hours, which services' memory usage is independent of the instance count, and
// how many instances were needed at the same time on earlier days.
//
// The package makes no decisions; it reports through events. Anything that it
// cannot read or compute in time is omitted and delays nothing.
package forecast
