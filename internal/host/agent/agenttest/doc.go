// Package agenttest provides an in-memory engine and load balancer for agent
// tests and cluster simulations. They are designed for testing/synctest: every
// delay is a timer, so minutes pass instantly in a bubble.
//
// The engine reproduces observed Docker misbehavior: stale lists after a
// container dies; late, lost and duplicate events; broken streams; names and
// ports held by others; and calls that fail before or after taking effect.
// Options and a seed control how often these occur.
//
// Canceling a context with the cause ErrKilled simulates a daemon killed with
// SIGKILL, whose work stays half done.
package agenttest
