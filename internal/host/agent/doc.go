// Package agent makes one host follow the replicated state. It creates, starts,
// checks, publishes, drains and stops the instances assigned to this host, and
// reports what it observes.
//
// It reconciles instead of remembering: after a kill at any point, it needs
// only the difference between the desired state and what is running.
//
// It never decides how many instances there are or where they run, and never
// touches a container that does not belong to this cluster.
//
// diff.go derives the operations, and work.go dispatches them. launch.go creates
// containers, retire.go drains and removes them, and stop.go signals them.
package agent
