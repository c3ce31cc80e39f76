package problems

import (
	"cmp"
	"regexp"
	"slices"
	"time"

	"github.com/supervisord/supervisord/autoscale"
	"github.com/supervisord/supervisord/internal/decide/capacity"
	"github.com/supervisord/supervisord/internal/decide/traffic"
	"github.com/supervisord/supervisord/internal/state"
)

// Problem is one thing that is wrong. Key and Subject together identify it over
// time.
type Problem struct {
	// Ref is the result of the ID method, for API clients.
	Ref      string         `json:"id,omitempty"`
	Key      Key            `json:"key"`
	Severity state.Severity `json:"severity"`
	// Subject is the affected object, such as "service web" or "host a".
	Subject string `json:"subject"`
	// Since is when the problem started, or zero if that is unknown.
	Since time.Time `json:"since,omitzero"`
	// Summary is a sentence without a final period. Hint suggests a remedy, and
	// is empty if only waiting helps or the summary already has it.
	Summary string `json:"summary"`
	Hint    string `json:"hint,omitempty"`
	// Silenced is the end of the problem's silence, or zero if it is not
	// silenced.
	Silenced time.Time `json:"silenced_until,omitzero"`

	// Command is the command that fixes the problem, if there is a single one. Hint
	// includes it.
	Command string `json:"command,omitempty"`
	// Cause is the ID of the problem that this one is a symptom of, or "". That problem
	// has no cause itself.
	Cause string `json:"cause,omitempty"`
	// Service is the service that the problem is about, if any.
	Service string `json:"service,omitempty"`
	// Project is the side project that the problem belongs to. It is empty for the main project,
	// the hosts and the cluster.
	Project string `json:"project,omitempty"`

	// firstStart is state.Alert.FirstStart.
	firstStart bool
	// minDuration is the minimum duration before the problem raises an alert.
	minDuration time.Duration
}

// Key is a kind of problem.
type Key string

// View is the input for problem detection: the replicated state, plus data from
// the hosts and the latest planning round.
type View struct {
	Now     time.Time
	Cluster state.Cluster
	// Host is the host that is evaluating the view.
	Host string
	// Connected is false while the host has no known leader.
	Connected bool
	// Facts maps host name to its own health data.
	Facts map[string]Facts
	// Pending maps service name to the reason desired instances are not placed.
	// Decisions holds the latest autoscaling decisions, and Samples holds the
	// instances' latest samples.
	Pending   map[string]string
	Decisions map[string]autoscale.Decision
	Samples   map[string]autoscale.Sample
	// Memory maps service name to its recorded memory behavior.
	Memory map[string]capacity.Memory
	// FullAt is when the hosts will run out of CPU at the current growth rate,
	// or zero if that is not foreseeable.
	FullAt time.Time
	// Skew maps host name to how far its clock is ahead of cluster time.
	Skew map[string]time.Duration
	// Receivers holds the failing notification receivers by name. Only the
	// sending host has this data.
	Receivers map[string]Failure
	// Databases is the connection usage of the databases.
	Databases []Database
	// FailingRoutes lists the routes that have been failing since a release.
	FailingRoutes []traffic.Finding
}

// Find returns the current problems, most severe first. A cause ranks with its worst
// symptom and precedes its symptoms. A problem based on a
// fluctuating metric is included only from when the leader raises its alert
// until the alert is cleared, unless it cannot wait.
func Find(v View) []Problem {
	v.Cluster = v.Cluster.Main()
	found := map[string]Problem{}
	var all []Problem
	now := conditions(v)
	missing := map[string]bool{}
	for _, p := range now {
		missing[p.Subject] = missing[p.Subject] || p.Key == ServiceDown || p.Key == ServiceIncomplete
	}
	for _, p := range now {
		if p.Key == CrashLoop && missing[p.Subject] {
			continue // covered by the other problem
		}
		if RuleOf(v.Cluster.Spec, p.Key).Measured && !v.cannotWait(p, now) {
			found[state.Alert{Key: string(p.Key), Subject: p.Subject}.ID()] = p
			continue
		}
		all = append(all, p)
	}
	for id, a := range v.Cluster.Alerts.All() {
		if !RuleOf(v.Cluster.Spec, Key(a.Key)).Measured {
			continue
		}
		p, still := found[id]
		if !still {
			p = Problem{Key: Key(a.Key), Severity: a.Severity, Subject: a.Subject, Summary: v.lingering(a), Hint: a.Hint, Project: a.Project}
		}
		all = append(all, p)
	}
	for n, p := range all {
		if since, ok := recordedSince(v.Cluster, p.ID()); ok {
			all[n].Since = since
		}
		all[n].Silenced = Silenced(v.Cluster, v.Now, p.Subject, string(p.Key))
	}
	v.attribute(all)
	sortProblems(all)
	v.sortCausesFirst(all)
	return all
}

// conditions returns everything that is wrong at this instant, most severe
// first.
func conditions(v View) []Problem {
	if p, ok := v.removed(); ok {
		// Everything else that this host knows of the cluster is out of date.
		return []Problem{p}
	}
	all := slices.Concat(v.hosts(), v.links(), hostUsageProblems(v), sleepObstacles(v), metrics(v), v.spec(), v.rollouts(), v.removals(),
		v.services(), v.storage(), v.certificates(), v.backups(), v.archives(), v.databases(), v.standbys(), v.hostPool(),
		v.disks(), maintenance(v), publicAddress(v), publicInstances(v), receivers(v), customerDomains(v), differingStates(v),
		tooOldHosts(v))
	all = v.assignProjects(v.strandedDown(append(all, v.checks(all)...)))
	v.attribute(all)
	v.delayPoolAlerts(all)
	excusePlannedReboots(v, all)
	for k, p := range all {
		all[k].Summary = shortenIDs(p.Summary)
		all[k].Hint = shortenIDs(p.Hint)
	}
	sortProblems(all)
	return all
}

// containerID matches the ID of a container, but not a digest or the name of a volume.
var containerID = regexp.MustCompile(`(?i)(container:? |containers/)([0-9a-f]{12})[0-9a-f]{52}\b`)

// shortenIDs abbreviates the IDs of containers as docker ps does.
func shortenIDs(text string) string { return containerID.ReplaceAllString(text, "$1$2") }

func sortProblems(all []Problem) {
	slices.SortStableFunc(all, func(a, b Problem) int {
		return cmp.Or(cmp.Compare(rank(a.Severity), rank(b.Severity)), cmp.Compare(urgency(a), urgency(b)),
			cmp.Compare(a.Subject, b.Subject), cmp.Compare(a.Key, b.Key))
	})
}

// urgency orders problems of equal severity. Nothing can be fixed without a leader,
// and a lost host explains many other problems.
func urgency(p Problem) int {
	switch p.Key {
	case NoLeader:
		return 0
	case HostLost:
		return 1
	}
	return 2
}

// Worst returns the highest severity in all, or SeverityInfo if all is empty.
func Worst(all []Problem) state.Severity {
	worst := state.SeverityInfo
	for _, p := range all {
		if rank(p.Severity) < rank(worst) {
			worst = p.Severity
		}
	}
	return worst
}

// Of returns the problems of a subject.
func Of(all []Problem, subject string) []Problem {
	var its []Problem
	for _, p := range all {
		if p.Subject == subject {
			its = append(its, p)
		}
	}
	return its
}

func rank(s state.Severity) int {
	switch s {
	case state.SeverityError:
		return 0
	case state.SeverityWarning:
		return 1
	}
	return 2
}

// since returns the time of the newest matching event of a kind, or the zero
// time if the state no longer has one.
func (v View) since(k state.EventKind, matches func(state.Event) bool) time.Time {
	var at time.Time
	for e := range v.Cluster.Events.Values() {
		if e.Kind == k && matches(e) {
			at = e.At
		}
	}
	return at
}
