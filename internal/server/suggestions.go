package server

import (
	"fmt"
	"net/http"
	"strings"

	"github.com/supervisord/supervisord/internal/base/suggest"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/supervisor/api"
)

// about renders the commands in a sentence about a service.
func (v view) about(service, sentence string) string {
	return suggest.In(v.entire.ProjectOf(service), sentence)
}

// pending returns what a service is waiting for, or "".
func (v view) pending(service string) string { return v.about(service, v.local.Pending[service]) }

func (v view) jobRun(service string, run state.JobRun) *state.JobRun {
	run.Why = v.about(service, run.Why)
	return &run
}

// warningsIn renders the commands in the warnings for a project.
func warningsIn(project string, warnings []string) (rendered []string) {
	for _, warning := range warnings {
		rendered = append(rendered, suggest.In(project, warning))
	}
	return rendered
}

// confirmation qualifies the services of a confirmation for the project of c. It rejects a service of another
// project, because the entire command was then meant for that project. If the next spec is known, it also
// recognizes the services of a project that has been removed.
func confirmation(c state.Cluster, given *state.Confirmation, next *state.Spec) (*state.Confirmation, error) {
	if given == nil {
		return nil, nil
	}
	confirmed := &state.Confirmation{Project: given.Project}
	for _, name := range given.Storage {
		local := state.Unqualify(c.Scope(), name)
		service := state.Qualify(c.Scope(), local)
		project, _, qualified := strings.Cut(local, ".")
		foreign := c.ProjectOf(local) != ""
		if next != nil {
			_, planned := next.Services[service]
			foreign = qualified && !planned
		}
		if _, active := c.Spec.Services[service]; foreign && !active {
			return nil, &api.Error{
				Status:  http.StatusConflict,
				Message: fmt.Sprintf("--change-storage %s names no service of this project", name),
				Hint:    fmt.Sprintf("nothing was changed; to act on project %s, repeat the command with --project %[1]s", project),
			}
		}
		confirmed.Storage = append(confirmed.Storage, service)
	}
	return confirmed, nil
}
