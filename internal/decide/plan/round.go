package plan

import (
	"maps"
	"slices"
	"time"

	"github.com/supervisord/supervisord/autoscale"
	"github.com/supervisord/supervisord/internal/decide/capacity"
	"github.com/supervisord/supervisord/internal/decide/traffic"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig/accesslog"
)

// View is the complete input of a round.
type View struct {
	Now     time.Time
	Cluster state.Cluster
	// Frames returns the recorded load of a service, oldest first. It must
	// return the same result throughout the round.
	Frames func(service string) []autoscale.Frame
	// TimeToServe maps service name to the time that new instances take to
	// carry their part of the load. Services without a measurement are omitted.
	TimeToServe map[string]time.Duration
	// UsableCores maps service name to the cores that an instance can use, if
	// that is less than its CPU limit or its host allows.
	UsableCores map[string]float64
	// Capacities maps service name to the estimate to replicate, which may be zero.
	Capacities map[string]state.Capacity
	// Connections lists the usage of each database's connections.
	Connections []ConnectionUsage
	// Traffic maps instance ID to the requests from all hosts' nginx within the
	// last TrafficWindow. Trials maps each canary service to its trial.
	Traffic map[string]accesslog.Counts
	Trials  map[string]Trial
	// Avoided maps the ID of each instance that an nginx avoids to the evidence of all hosts. It is nil
	// if that is unknown.
	Avoided map[string]state.Avoidance
	// Excess maps each overloaded site to the requests per second that nginx keeps from its instances.
	Excess map[string]float64
	// Responses maps service name to its recent responses, oldest first. It is nil
	// unless a rollout is in progress.
	Responses map[string][]Second
	// FailingRoutes lists the routes that have been failing since a release.
	FailingRoutes []traffic.Finding
	// FrontPages maps a site to the evidence on its front page. It is nil if nothing requests those pages.
	FrontPages map[string]FrontPage
	// QuietSince maps each site that may sleep to the time since which every host that is not lost
	// has reported no request and no open connection. A site is omitted if it is in use, if a report
	// is missing, or if a host could not hold its requests.
	QuietSince map[string]time.Time
	// Queues maps each service whose metric is read in another service to its work. It also has the
	// other workers of projects that may sleep, whose metric counts as 0.
	Queues map[string]Queue
	// Work maps instance ID to its work in progress, and omits the instances without a recent sample.
	// WorkDue is the time until which a new leader waits for those samples.
	Work    map[string]Work
	WorkDue time.Time
	// Contact maps host name to the time of last contact. It is nil if hosts
	// are not monitored. Grace is how long a host may be silent.
	Contact map[string]time.Time
	Grace   time.Duration
	// Observation records when this leader could not observe the hosts. Like Now, every pass may read it.
	Observation Observation
	// NoEngine maps each host whose Docker is unreachable to the reason.
	NoEngine map[string]string
	// BrokenLinks maps host name to the links that its containers cannot use, with the reasons.
	BrokenLinks map[string]map[string]string
	// Memory maps service name to its recorded memory behavior.
	Memory map[string]capacity.Memory
	// Foreseen maps service name to the instance count needed at the same time
	// on earlier days.
	Foreseen map[string]int
	// Hosts maps host name to utilization. Hosts without a recent report are
	// omitted.
	Hosts map[string]HostUse
	// SpareDisk maps host name to the bytes that its volumes may grow before the disk's reserve is reached. Hosts
	// without a measurement are omitted.
	SpareDisk map[string]int64
	// Clocks maps host name to clock skew.
	Clocks map[string]Clock
	// Samples maps instance ID to its latest sample. It and the following fields are needed only with a host pool.
	Samples map[string]autoscale.Sample
	// Expected returns a service's highest load during a period on earlier days, in fully used
	// instances. It may be nil.
	Expected func(service string, from, to time.Time) float64
	// PoolHistory is the NextPoolHistory of this leader's previous round.
	PoolHistory PoolHistory
	// PreviewHistory is the NextPreviewHistory of this leader's previous round.
	PreviewHistory PreviewHistory
	// SkipDormant omits the projects that sleep and have nothing scheduled. Only a change of the state gives
	// them work, so it may be set if a round without it has found nothing to do in the same state.
	SkipDormant bool
}

// Step is a command with its reason.
type Step struct {
	Command state.Command
	Why     string
	// Pass is the name of the pass that proposed the step.
	Pass string
}

// Result is the output of a round.
type Result struct {
	// Steps must be committed together and in order.
	Steps []Step
	// Decisions maps service name to its autoscaling decision, even if that
	// changes nothing.
	Decisions map[string]autoscale.Decision
	// Records holds the same decisions with their complete input.
	Records map[string]autoscale.Record
	// Pending maps service name to the reason desired instances cannot be
	// placed now.
	Pending map[string]string
	// Verdicts maps service name to the verdict on its canary.
	Verdicts map[string]Verdict
	// Next is when the plan may change without new input, such as at the end of
	// a backoff. It is zero if there is no such time.
	Next time.Time
	// Pool is the decision of the host pool, even if that changes nothing. It is nil without a pool.
	Pool *PoolDecision
	// NextPoolHistory and NextPreviewHistory are input for the next round, whether or not the steps are committed.
	NextPoolHistory    PoolHistory
	NextPreviewHistory PreviewHistory
}

// round is a round in progress: its draft, and the facts that its passes compute for each other.
type round struct {
	*draft
	free Rooms
	// moving maps the ID of each instance that should move to another host to
	// the reason.
	moving map[string]string
	// rebalancing is the part of moving that only evens out the hosts.
	rebalancing map[string]string
	// owners caches the services that have sidecars as of ownersGeneration.
	owners           map[string][]state.Service
	ownersGeneration uint64
	// sidecarMemory maps a host to the memory that is set aside for sidecars.
	sidecarMemory map[string]int64
	// panics is the set of services with too many unhealthy instances to remove
	// them.
	panics map[string]bool
	// relieved is the set of unhealthy instances, by ID, that serve until their
	// replacement does.
	relieved map[string]bool
	// fits caches whether two definitions differ only in limits.
	fits map[[2]string]bool
	// doubts maps each service whose rollout is held to the suspected regression.
	doubts map[string]string
	// keep holds the result of handovers.
	keep map[string]int
	// stages maps each service that is being updated to its stage, and waits maps it to what
	// it is waiting for before its replacement.
	stages map[string]state.Stage
	waits  map[string]string
	// makingRoom is the set of services whose next instance fits once others have stopped.
	makingRoom map[string]bool
	// reclaiming maps a service to the number of its instances that wait for previews to stop.
	reclaiming map[string]int
	// followed caches the results of follows.
	followed map[string]string
	// blocked maps service name to the definition, with its sidecars, of an instance that found no host.
	blocked map[string]state.Service
	// pool is nil without a host pool.
	pool *poolInput
	// standbyClaim is the memory that a standby waits for.
	standbyClaim claim
}

func newRound(v View) *round {
	d := &draft{
		View:      v,
		Decisions: map[string]autoscale.Decision{},
		Records:   map[string]autoscale.Record{},
		Pending:   map[string]string{},
		Verdicts:  map[string]Verdict{},
	}
	return &round{
		draft: d, moving: map[string]string{}, panics: map[string]bool{}, relieved: map[string]bool{}, fits: map[[2]string]bool{},
		rebalancing:   map[string]string{},
		sidecarMemory: map[string]int64{}, keep: map[string]int{}, reclaiming: map[string]int{},
		doubts: map[string]string{}, stages: map[string]state.Stage{}, waits: map[string]string{},
		makingRoom: map[string]bool{}, followed: map[string]string{}, blocked: map[string]state.Service{},
	}
}

// Round decides what to do now by running the passes in order. Each project runs all passes up to the next
// cluster-wide pass before the following project does, so projects get capacity in the order of their priority.
func Round(v View) Result {
	r := newRound(v)
	all := slices.Concat(projectNames(v.Cluster))
	held := map[string]bool{}
	if v.SkipDormant {
		all = slices.DeleteFunc(all, func(project string) bool { return isDormant(&v.Cluster, project) })
	}
	for passes := Passes(); len(passes) > 0; {
		n := 1
		projects := all[:1]
		if !passes[0].clusterWide {
			for projects = all; n < len(passes) && !passes[n].clusterWide; {
				n++
			}
		}
		for _, project := range projects {
			held[project] = held[project] || r.runPasses(v, project, passes[:n])
		}
		if passes[0].Alone && len(r.Steps) > 0 {
			break
		}
		passes = passes[n:]
	}
	return r.Result
}

// runPasses runs passes in the view of a project, and reports whether one of them holds the project.
func (r *round) runPasses(v View, project string, passes []Pass) (held bool) {
	r.Cluster = r.Cluster.In(project)
	for _, p := range passes {
		// Keep the cluster as modified by the earlier passes.
		v.Cluster = r.Cluster
		r.View = v.only(p.Reads)
		r.pass = p.Name
		if p.run(r); p.holds != nil && p.holds(r) {
			return true
		}
	}
	return false
}

// retire drains the instances of services that are no longer in the spec, except
// those that serve a renamed service's host names until it can.
func (r *round) retire() {
	maps.Copy(r.keep, handovers(r.Cluster))
	kept := map[string]int{}
	release, _ := r.Cluster.Releases.Get(state.ReleaseKey(r.Cluster.Spec.Revision))
	for i := range owned(r.Cluster, r.Cluster.Instances) {
		s, wanted := r.Cluster.Spec.Services[i.Service]
		formerJob := wanted && s.Job == nil && i.Role == state.RoleJob
		present := i.Active() || i.Phase == state.Done
		if formerJob && present && !mustFinishRunning(r.Cluster, i) {
			r.do(state.Drain{ID: i.ID, Why: i.Service + " is no longer a job"}, "an earlier run")
		}
		departing := !i.Active() && i.Phase != state.Done && i.Phase != state.Parked
		if wanted || departing {
			continue
		}
		if i.Phase == state.Ready && i.Role == state.RoleServing && i.Unhealthy == "" && kept[i.Service] < r.keep[i.Service] {
			kept[i.Service]++
			continue
		}
		// The removal of a project waits for no job, and for no work on data that it deletes.
		p := currentProject(r.Cluster)
		finishesStart := r.mustFinishStarting(i) && !p.Removal.Volumes
		finishesRun := mustFinishRunning(r.Cluster, i) && !p.Removed()
		busy := finishesStart || finishesRun
		if busy || (i.Phase == state.Ready && r.awaitsDependents(i.Service, release.At)) {
			continue
		}
		r.do(state.Drain{ID: i.ID, Why: i.Service + " is no longer in the compose file"}, "service removed")
	}
}

func sortedNames(services map[string]state.Service) []string {
	return slices.Sorted(maps.Keys(services))
}
