package rehearsal

import (
	"cmp"
	"slices"
	"time"
)

// DefaultTimeout limits a job without max_duration, and is the least that a control gets.
const DefaultTimeout = time.Hour

// Timeout returns the time after which the run of a new job is stopped.
func (r Run) Timeout() time.Duration { return cmp.Or(r.Limits.MaxDuration, DefaultTimeout) }

// Observation holds the measurements of one run.
type Observation struct {
	// ExitCode and Stopped are as in Job.
	ExitCode int
	Stopped  string
	Duration time.Duration
	Locks    *Locks
	// Base is the catalog before the first new job. Before and After are those around this run.
	Base, Before, After Catalog
}

// maxListed limits each list in the report of a job.
const maxListed = 200

// Judge returns the outcome of a new job. activeFailed lists the controls that failed.
func (o Order) Judge(run Run, seen Observation, activeFailed []string) Job {
	j := Job{
		Service: run.Service, Result: Passed, ExitCode: seen.ExitCode, Stopped: seen.Stopped, Seconds: Seconds(seen.Duration),
		Growth: seen.After.Size() - seen.Before.Size(), Tables: seen.Locks.report(seen.Base, seen.Before, seen.After), Withheld: run.Withheld,
	}
	earlier := map[Removal]bool{}
	for _, r := range removed(seen.Base, seen.Before) {
		earlier[r] = true
	}
	for _, r := range removed(seen.Base, seen.After) {
		if earlier[r] {
			continue
		}
		if r.Allowed = slices.Contains(run.Limits.MayDrop, r.Name()); o.Private {
			r.RenamedTo = ""
		}
		j.Removed = append(j.Removed, r)
	}
	j.Required = o.requirements(run, seen)
	j.Exceeded = exceeded(run, j)
	// A job without a predecessor may have taken over the work of any control.
	isNew := !slices.ContainsFunc(o.Controls, func(c Run) bool { return c.Service == run.Service })
	switch {
	case j.ExitCode != 0 && (slices.Contains(activeFailed, run.Service) || (isNew && len(activeFailed) > 0)):
		j.Result = Inconclusive
	case j.ExitCode != 0 || len(j.Exceeded) > 0:
		j.Result = Failed
	}
	j.Omitted = max(0, len(j.Tables)-maxListed) + max(0, len(j.Removed)-maxListed) + max(0, len(j.Required)-maxListed)
	j.Required = j.Required[:min(len(j.Required), maxListed)]
	j.Tables, j.Removed = j.Tables[:min(len(j.Tables), maxListed)], j.Removed[:min(len(j.Removed), maxListed)]
	return j
}

// requirements returns the columns that one job has made required.
func (o Order) requirements(run Run, seen Observation) (all []Requirement) {
	earlier := required(seen.Base, seen.Before)
	for _, r := range required(seen.Base, seen.After) {
		if slices.Contains(earlier, r) {
			continue
		}
		r.Allowed = slices.Contains(run.Limits.MayDrop, r.Table+"."+r.Column)
		if o.Private && r.Added {
			// A job can name a column after the value of a row.
			r.Column = ""
		}
		all = append(all, r)
	}
	return all
}

func exceeded(run Run, j Job) (all []Excess) {
	l := run.Limits
	if limit := l.MaxDuration.Seconds(); limit > 0 && (j.Seconds > limit || j.Stopped == StoppedTimeout) {
		all = append(all, Excess{"max_duration", limit})
	}
	// A lock that blocks reads also blocks writes, and the longest is first.
	if limit := l.MaxLock.Seconds(); limit > 0 && len(j.Tables) > 0 && j.Tables[0].WriteSeconds > limit {
		all = append(all, Excess{"max_lock", limit})
	}
	if l.MaxGrowth > 0 && j.Growth > l.MaxGrowth {
		all = append(all, Excess{"max_growth", float64(l.MaxGrowth)})
	}
	removes := slices.ContainsFunc(j.Removed, func(r Removal) bool { return !r.Allowed })
	breaksInserts := slices.ContainsFunc(j.Required, func(r Requirement) bool { return r.Added && !r.Allowed })
	if l.MayDrop != nil && (removes || breaksInserts) {
		all = append(all, Excess{Key: "may_drop"})
	}
	return all
}
