package server

import (
	"cmp"
	"net/http"
	"slices"
	"strings"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/supervisor/api"
)

// backupSets returns the sets of the selected projects, newest first.
func (v view) backupSets() (all []state.BackupSet) {
	var projects []string
	for _, name := range v.backedUp() {
		projects = append(projects, v.entire.ProjectOf(name))
	}
	for _, project := range slices.Compact(slices.Sorted(slices.Values(projects))) {
		all = append(all, v.entire.In(project).BackupSets()...)
	}
	index := func(s state.BackupSet) uint64 { return state.BackupIndex(s.ID) }
	slices.SortStableFunc(all, func(a, b state.BackupSet) int { return cmp.Compare(index(b), index(a)) })
	return all
}

// justRestored returns the backups of the selected projects whose restore would now be a repetition.
func (v view) justRestored() (ids []string) {
	for r := range v.TaskResults.Values() {
		if _, isRepeated := v.AlreadyRestored(r.Task, v.now); isRepeated && r.To == "" && !slices.Contains(ids, r.Backup) {
			ids = append(ids, r.Backup)
		}
	}
	return ids
}

// begunSet returns the response to an order for a set. before is the state from before the order.
func (s *server) begunSet(r *http.Request, t state.Task, before state.Cluster) api.TaskAnswer {
	a, isKnown := s.setAnswer(r, t.ID)
	if isRepeated := state.BackupIndex(t.ID) <= before.Index; isKnown && isRepeated {
		a.Repeated = true
		return a
	}
	return api.TaskAnswer{Task: t}
}

// setAnswer describes the tasks of a set as one, or returns false if none of them is known.
func (s *server) setAnswer(r *http.Request, id string) (api.TaskAnswer, bool) {
	v := s.view(r)
	tasks := v.TasksOf(id)
	running := len(tasks)
	for result := range v.TaskResults.Values() {
		if v.SetOf(result.Task) == id {
			tasks = append(tasks, result.Task)
		}
	}
	if len(tasks) == 0 {
		return api.TaskAnswer{}, false
	}
	all := api.TaskAnswer{Task: tasks[0], Ended: running == 0}
	all.Task.ID = id
	var ended []api.TaskAnswer
	for _, t := range tasks {
		part, _ := s.answerIn(r, v, t.ID)
		if part.Ended {
			ended = append(ended, part)
		} else if isIdle := v.AwaitsDatabases(t) || (!t.Loaded.IsZero() && !v.IsSetLoaded(t)); all.Progress == nil && !isIdle {
			all.Progress = part.Progress
		}
	}
	if all.Ended {
		joinResults(&all, ended)
	}
	return all, true
}

// joinResults adds the outcomes of a set's tasks to its answer.
func joinResults(all *api.TaskAnswer, parts []api.TaskAnswer) {
	all.Result = &state.TaskResult{Task: all.Task}
	var details, failures []string
	for _, part := range parts {
		r := part.Result
		if r.Error != "" {
			failures = append(failures, r.Service+": "+r.Error)
		} else {
			details = append(details, r.Service+": "+r.Detail)
		}
		if part.Record != nil && part.Record.Partial {
			all.Record = part.Record
		}
		all.Restored = append(all.Restored, part.Restored...)
		all.Result.Ended = r.Ended
		all.Result.Jobs = append(all.Result.Jobs, r.Jobs...)
		// What one store is known to lack counts more than what another may lack.
		if known := all.Result.Missing; known == nil || (known.Unknown && r.Missing != nil) {
			all.Result.Missing = r.Missing
		}
	}
	if len(failures) > 0 && all.Task.Committed && len(parts) > 1 {
		failures = append(failures, "the services stay stopped, because the stores may now differ; repeat the restore, or run supervisord start SERVICE for each")
	}
	all.Result.Detail, all.Result.Error = strings.Join(details, "\n"), strings.Join(failures, "\n")
	all.Restored = slices.Compact(slices.Sorted(slices.Values(all.Restored)))
	all.Result.Jobs = slices.Compact(slices.Sorted(slices.Values(all.Result.Jobs)))
}
