package progress

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/supervisord/supervisord/cmd/supervisord/internal/cli"
	"github.com/supervisord/supervisord/cmd/supervisord/internal/console"
	"github.com/supervisord/supervisord/internal/base/ctxtime"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/supervisor/api"
)

// FindProject returns a project's status. A project that does not exist has the state
// "removed" and no revision.
func FindProject(ctx context.Context, client *api.Client, name string) (p api.Project, found bool, err error) {
	all, err := client.Projects(ctx)
	if at := slices.IndexFunc(all.Projects, func(p api.Project) bool { return p.Name == name }); at >= 0 {
		return all.Projects[at], true, err
	}
	return api.Project{Name: name, State: api.ProjectRemoved}, false, err
}

// RemoveProject removes a side project if it exists, and waits for the hosts.
func (w *Watch) RemoveProject(ctx context.Context, client *api.Client, name string, volumes bool) error {
	if err := state.CheckProjectName(name); err != nil {
		return cli.Invalid(err)
	}
	p, err := client.RemoveProject(ctx, name, api.RemoveProject{Volumes: volumes, By: w.User()})
	missing := errors.Is(err, api.ErrNotFound)
	if missing {
		p, err = api.Project{Name: name, State: api.ProjectRemoved}, nil
	} else if err == nil && !w.Detach {
		p, err = w.awaitRemoval(ctx, client, p)
	}
	switch {
	case err != nil:
		return err
	case w.JSON:
		return console.JSON(w.Out, p)
	case missing:
		w.Screen().Printf("nothing to remove: project %s does not exist\n", name)
	default:
		w.Screen().Printf("%s\n", cli.RemovalStatus(p))
	}
	return nil
}

func (w *Watch) awaitRemoval(ctx context.Context, client *api.Client, p api.Project) (api.Project, error) {
	ctx, cancel := cli.WithTimeout(ctx, w.Timeout)
	defer cancel()
	for printed := ""; p.State == api.ProjectRemoving; {
		if text := cli.RemovalStatus(p); text != printed {
			printed = text
			fmt.Fprintln(w.Err, text)
		}
		if err := ctxtime.Sleep(ctx, pollInterval); err != nil {
			return p, w.unfinished(printed, err, "supervisord projects")
		}
		// Unlike the list of hosts, the status is available to a token that is limited to projects.
		status, err := client.InProject(p.Name).Status(ctx)
		switch {
		case ctx.Err() != nil, errors.Is(err, api.ErrUnreachable), errors.Is(err, api.ErrUnavailable):
			continue
		case errors.Is(err, api.ErrNotFound), err == nil && status.Project == nil:
			p, _, err = FindProject(ctx, client, p.Name)
			return p, err
		case err != nil:
			return p, err
		case !status.Connected:
			client.Redial()
		}
		p = *status.Project
		working := func(h api.Host) bool { return h.State != api.HostLost && slices.Contains(p.WaitingFor, h.Name) }
		if len(p.WaitingFor) > 0 && !slices.ContainsFunc(status.Hosts, working) {
			return p, fmt.Errorf("%s is removed from all hosts except those that are down: %s. "+
				"The removal finishes when they return, or after supervisord hosts remove HOST", p.Name, strings.Join(p.WaitingFor, ", "))
		}
	}
	return p, nil
}
