// Package notify sends notifications. While this host is the leader, a Watcher
// raises alerts for lasting problems and clears resolved ones, as cluster
// events, and a Sender delivers events to the receivers in x-supervisor.notify.
//
// Package problems, not this package, decides what is a problem. The Watcher
// and the Sender run alongside the leader's planning and never delay it.
package notify
