package plan

import (
	"slices"
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

// A Fact is an input or output of a pass other than the replicated state. Every
// pass reads the state as the preceding passes left it.
type Fact string

// The facts. Those up to FactClocks come from the View, and passes compute the
// others.
const (
	FactContact  Fact = "contact"
	FactFrames   Fact = "frames"
	FactTraffic  Fact = "traffic"
	FactTrials   Fact = "trials"
	FactEngines  Fact = "engines"
	FactLinks    Fact = "links"
	FactDays     Fact = "earlier days"
	FactHosts    Fact = "hosts"
	FactActivity Fact = "activity"
	FactWork     Fact = "work"
	FactClocks   Fact = "clocks"
	// FactRoom is the free capacity of each host.
	FactRoom Fact = "room"
	// FactSuspects is the set of services whose health check is suspect because
	// most of their instances fail it.
	FactSuspects  Fact = "suspects"
	FactDecisions Fact = "decisions"
	FactVerdicts  Fact = "verdicts"
	FactPending   Fact = "pending"
	// FactDoubts is the set of services whose rollout is held because clients may be
	// getting worse responses.
	FactDoubts Fact = "doubts"
	// FactStages is the stage of each service that a release or restart is updating.
	FactStages Fact = "stages"
	// FactDemand is the capacity that the services need from the host pool.
	FactDemand Fact = "demand"
)

// Pass is one part of a round.
type Pass struct {
	Name   string
	Reads  []Fact
	Writes []Fact
	// Commands has one value of each command type that the pass may propose.
	Commands []state.Command
	// Alone means that if the pass proposes anything, that is committed on its
	// own and no later pass runs.
	Alone bool
	// clusterWide makes the pass run once, in the view of the main project. Any other pass runs in the
	// view of each project.
	clusterWide bool
	run         func(*round)
	// holds reports whether no later pass may run in the current view. It may be nil.
	holds func(*round) bool
}

// Passes returns the passes of a round, in order.
func Passes() []Pass { return slices.Concat(clusterPasses(), judgingPasses(), actingPasses()) }

// clusterPasses returns the passes that follow the time and the hosts.
func clusterPasses() []Pass {
	return []Pass{
		{
			Name: "time", clusterWide: true,
			Reads: []Fact{FactClocks}, Alone: true,
			Commands: []state.Command{state.CorrectTime{}},
			run:      onDraft(correctTime),
		}, {
			Name: "hosts", clusterWide: true,
			Reads:    []Fact{FactContact},
			Commands: []state.Command{state.LoseHost{}, state.HostReturned{}, state.Fail{}},
			run:      onDraft(checkContact),
		}, {
			Name: "expiry", clusterWide: true,
			Reads:    []Fact{FactClocks},
			Commands: []state.Command{state.RemoveProject{}},
			run:      onDraft(expirePreviews),
		},
	}
}

// judgingPasses returns the passes that decide the status of releases and restarts.
func judgingPasses() []Pass {
	return []Pass{
		{
			Name: "rollback loads", Writes: []Fact{FactPending},
			Commands: []state.Command{
				state.BeginTask{}, state.BeginSet{}, state.PostponeRestoreTest{}, state.CancelRollback{}, state.RollBack{}, state.PauseRollout{},
			},
			run:   onDraft(prepareRollback),
			holds: (*round).rollsBackSideProject,
		}, {
			Name: "rollout", Reads: []Fact{FactTraffic, FactHosts}, Writes: []Fact{FactDoubts},
			Commands: []state.Command{state.PauseRollout{}, state.RollBack{}, state.Fail{}},
			run:      (*round).rollout,
			holds:    (*round).rollsBackSideProject,
		}, {
			Name: "canary verdict", Reads: []Fact{FactTrials, FactTraffic, FactHosts}, Writes: []Fact{FactVerdicts},
			Commands: []state.Command{state.EndCanary{}, state.Drain{}},
			run:      onDraft(judgeCanary),
		}, {
			Name: "room", clusterWide: true,
			Reads: []Fact{FactEngines, FactHosts}, Writes: []Fact{FactRoom},
			run: (*round).measureRoom,
		}, {
			Name: "rebuild", Reads: []Fact{FactRoom}, Writes: []Fact{FactRoom, FactPending},
			Commands: []state.Command{state.BeginTask{}, state.FinishTask{}, state.PauseRollout{}, state.FinishRebuild{}},
			run:      (*round).rebuild,
			holds:    func(r *round) bool { return r.Cluster.Rebuild.Active() },
		}, {
			Name: "release backups", Writes: []Fact{FactPending},
			Commands: []state.Command{state.BeginTask{}, state.PostponeRestoreTest{}, state.SkipReleaseBackup{}},
			run:      onDraft(backUpBeforeRelease),
		}, {
			Name: "release restores", Reads: []Fact{FactRoom}, Writes: []Fact{FactPending},
			Commands: []state.Command{state.BeginTask{}, state.PostponeRestoreTest{}, state.Drain{}, state.CommitSwap{}},
			run:      (*round).restoreForRollback,
		}, {
			Name: "set restores", Writes: []Fact{FactPending},
			Commands: []state.Command{state.StopWriters{}, state.Drain{}, state.CommitSwap{}, state.FinishTask{}},
			run:      onDraft(restoreSets),
		}, {
			Name: "stages", Reads: []Fact{FactTraffic, FactRoom, FactDoubts}, Writes: []Fact{FactStages},
			Commands: []state.Command{state.AdvanceStage{}},
			run:      (*round).advanceStages,
		}, {
			Name: "release verdict", Reads: []Fact{FactTraffic, FactRoom, FactStages, FactDoubts}, Writes: []Fact{FactRoom, FactPending},
			Commands: []state.Command{state.FinishRollout{}, state.PlaceStandby{}, state.Drain{}},
			run:      (*round).finishRollout,
		}, {
			Name: "restarts", Reads: []Fact{FactRoom, FactStages},
			Commands: []state.Command{state.FinishRestart{}},
			run:      each((*round).finishRestart),
		},
	}
}

// actingPasses returns the passes that change counts, instances and tasks accordingly.
func actingPasses() []Pass {
	return []Pass{
		{
			Name: "sleep", Reads: []Fact{FactActivity, FactWork},
			Commands: []state.Command{state.SleepService{}, state.WakeService{}},
			run:      (*round).sleep,
		}, {
			Name: "scale", Reads: []Fact{FactFrames, FactDays, FactHosts, FactRoom, FactStages}, Writes: []Fact{FactDecisions},
			Commands: []state.Command{state.ScaleTo{}, state.RecordCapacity{}},
			run:      each((*round).scale),
		}, {
			Name:     "removed services",
			Commands: []state.Command{state.Drain{}},
			run:      (*round).retire,
		}, {
			Name: "health", Reads: []Fact{FactTraffic, FactRoom}, Writes: []Fact{FactSuspects},
			Commands: []state.Command{state.Fail{}, state.Drain{}, state.Suspect{}, state.ReportAvoidance{}},
			run:      each((*round).health),
		}, {
			Name: "demand", clusterWide: true,
			Reads:    []Fact{FactHosts, FactEngines, FactDays, FactWork, FactDecisions, FactRoom, FactSuspects, FactStages},
			Writes:   []Fact{FactDemand, FactRoom},
			Commands: []state.Command{state.Drain{}},
			run:      (*round).measureDemand,
		}, {
			Name: "jobs", Reads: []Fact{FactWork, FactRoom, FactSuspects, FactStages}, Writes: []Fact{FactRoom, FactPending},
			Commands: []state.Command{
				state.Place{}, state.Drain{}, state.RunJob{}, state.ScheduleJob{}, state.ResumeWorker{}, state.Fail{}, state.Note{},
			},
			run: each(func(r *round, s state.Service) { r.runJob(s) }),
		}, {
			Name:  "replicas",
			Reads: []Fact{FactDays, FactWork, FactRoom, FactSuspects, FactDoubts, FactStages}, Writes: []Fact{FactRoom, FactPending},
			Commands: []state.Command{state.Place{}, state.Unpark{}, state.Reinstate{}, state.Drain{}, state.ResizeInstance{}},
			run:      (*round).reconcileAll,
		}, {
			Name: "standbys", Reads: []Fact{FactRoom, FactLinks}, Writes: []Fact{FactRoom, FactPending},
			Commands: []state.Command{state.SwitchPrimary{}, state.AssignStandby{}, state.PlaceStandby{}, state.Drain{}},
			run:      each((*round).standby),
		}, {
			Name: "canary", Reads: []Fact{FactWork, FactRoom}, Writes: []Fact{FactRoom, FactPending},
			Commands: []state.Command{state.PlaceCanary{}, state.Drain{}},
			run:      (*round).placeCanaries,
		}, {
			Name: "reservations", Reads: []Fact{FactRoom, FactSuspects, FactStages, FactPending}, Writes: []Fact{FactRoom},
			run: (*round).reserveForMain,
		}, {
			Name: "reserves", clusterWide: true,
			Reads:    []Fact{FactHosts, FactRoom, FactSuspects, FactPending},
			Commands: []state.Command{state.Drain{}},
			run:      (*round).tidyReserves,
		}, {
			Name: "host pool", clusterWide: true,
			Reads: []Fact{FactDemand, FactRoom, FactSuspects, FactStages, FactPending},
			Commands: []state.Command{
				state.RequestMachine{}, state.DrainMachine{}, state.ResumeMachine{}, state.DeleteMachine{},
				state.Drain{}, state.Gone{},
			},
			run: (*round).sizePool,
		}, {
			Name: "backups", Writes: []Fact{FactPending},
			Commands: []state.Command{state.ArmBackup{}, state.BeginTask{}, state.FinishTask{}},
			run:      onDraft(scheduleBackups),
		}, {
			Name: "deadlines", Reads: []Fact{FactRoom, FactStages, FactDoubts, FactPending},
			Commands: []state.Command{state.StallRollout{}, state.FailRestart{}},
			run:      (*round).enforceDeadlines,
		},
	}
}

// onDraft returns a pass function for a pass that needs only the draft.
func onDraft(pass func(*draft)) func(*round) {
	return func(r *round) { pass(r.draft) }
}

// each returns a pass function that runs part for every service of the current project, in name order.
func each(part func(*round, state.Service)) func(*round) {
	return func(r *round) {
		for _, name := range sortedNames(r.Cluster.Spec.Services) {
			part(r, r.Cluster.Spec.Services[name])
		}
	}
}

// only returns the view restricted to the facts in reads, so that a pass cannot
// depend on a fact that it does not declare.
func (v View) only(reads []Fact) View {
	if !slices.Contains(reads, FactContact) {
		v.Contact = nil
	}
	if !slices.Contains(reads, FactFrames) {
		v.Frames = nil
	}
	if !slices.Contains(reads, FactTraffic) {
		v.Traffic = nil
		v.Responses = nil
		v.Avoided = nil
		v.Excess = nil
		v.FailingRoutes = nil
		v.FrontPages = nil
	}
	if !slices.Contains(reads, FactTrials) {
		v.Trials = nil
	}
	if !slices.Contains(reads, FactEngines) {
		v.NoEngine = nil
	}
	if !slices.Contains(reads, FactDays) {
		v.Memory = nil
		v.Foreseen = nil
		v.Expected = nil
	}
	if !slices.Contains(reads, FactHosts) {
		v.Hosts = nil
		v.Samples = nil
		v.PoolHistory = PoolHistory{}
	}
	if !slices.Contains(reads, FactActivity) {
		v.QuietSince = nil
		v.Queues = nil
	}
	if !slices.Contains(reads, FactWork) {
		v.Work = nil
		v.WorkDue = time.Time{}
	}
	if !slices.Contains(reads, FactClocks) {
		v.Clocks = nil
	}
	return v
}
