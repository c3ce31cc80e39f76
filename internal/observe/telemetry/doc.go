// Package telemetry collects the hosts' measurements. Each host samples its own
// containers, reads its nginx access log ([Observer]), and reports to the
// leader, which combines the reports of all hosts ([Collector]). Other packages
// read measurements from here.
//
// Samples never enter the Raft log, and this package makes no decisions.
package telemetry
