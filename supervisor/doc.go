// Package supervisor runs the daemon of one host.
//
// [New] opens everything that can fail: addresses, the Raft log and Docker.
// [Assemble] connects the components. Each has one responsibility, lives in a
// subpackage, and sees the others only through small interfaces.
//
// The package contains only the released names. internal/node connects the
// components, and internal/daemon adds what only a real host has. Decisions are
// made in plan and autoscale, agent makes a host follow them, and state holds the
// replicated state.
package supervisor
