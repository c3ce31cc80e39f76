// Package plan decides what the cluster does next. A round is a pure function
// of the replicated state and the samples that returns commands with reasons.
//
// A round applies each step to its own copy of the state before deciding the
// next, using the same Apply as every host, so its steps are consistent by
// construction.
//
// Code takes no more of the round than it needs. A query takes the state and the
// time. A pass that only proposes steps takes the draft. The methods of round are
// for code that shares the free capacity, the stages or another computed fact.
//
// The package has no side effects, does no I/O and reads no clock.
package plan
