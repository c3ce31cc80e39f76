// Package setup turns Debian and Ubuntu servers into a cluster, adds hosts to it and upgrades it.
//
// [Inspect] reads the facts of a host, [Decide] checks the facts of all hosts and derives a [Plan], and a
// [Runner] carries it out. The client stores no progress: each step is repeatable, and the next plan
// follows from what the hosts have. A step that has started finishes on its host even if the client is gone.
//
// The hosts' side is in inspect.sh and steps.sh.
package setup
