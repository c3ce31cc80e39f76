package docker

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/filters"

	"github.com/supervisord/supervisord/internal/decide/preflight"
	"github.com/supervisord/supervisord/internal/host/hostdir"
	"github.com/supervisord/supervisord/internal/state"
)

// composeDir is the label with the directory in which docker compose ran.
const composeDir = "com.docker.compose.project.working_dir"

// Preflight responds to a query about this host. It changes nothing.
func (e *Engine) Preflight(ctx context.Context, q preflight.Query) (f preflight.Findings, err error) {
	if f.Unenforced, err = e.unenforced(ctx, q.Changed); err != nil {
		return f, err
	}
	if f.Containers, err = e.composeContainers(ctx, q); err != nil {
		return f, err
	}
	storage := slices.Clone(q.Storage)
	for _, c := range f.Containers {
		storage = append(storage, c.Mounts...)
	}
	for _, m := range storage {
		dir, err := e.hostPath(ctx, m)
		if err != nil {
			return f, err
		}
		if filled, err := hostdir.HasData(dir); err != nil {
			return f, fmt.Errorf("look for data in %s: %w", m.Place(), err)
		} else if filled {
			f.Filled = append(f.Filled, state.Mount{Type: m.Type, Source: m.Source})
		}
	}
	return f, nil
}

// composeContainers returns the value of preflight.Findings.Containers.
func (e *Engine) composeContainers(ctx context.Context, q preflight.Query) (all []preflight.Container, err error) {
	if len(q.Projects) == 0 {
		return nil, nil
	}
	short, cancel := e.withTimeout(ctx)
	defer cancel()
	list, err := e.api().ContainerList(short, container.ListOptions{All: true, Filters: filters.NewArgs(filters.Arg("label", composeProject))})
	if err != nil {
		return nil, failure(ctx, err, "list the containers of docker compose")
	}
	slices.SortStableFunc(list, func(a, b container.Summary) int { return cmp.Compare(b.Created, a.Created) })
	for _, c := range list {
		isProject := slices.Contains(q.Projects, c.Labels[composeProject]) || (q.Dir != "" && c.Labels[composeDir] == q.Dir)
		if !isProject || c.Labels[LabelCluster] != "" || strings.EqualFold(c.Labels[composeOneOff], "true") {
			continue
		}
		full, err := e.inspectAny(ctx, c.ID)
		if err != nil {
			return nil, failure(ctx, err, "inspect container %s", nameOf(c))
		}
		all = append(all, preflight.Container{Service: c.Labels[composeService], Hostname: identityOf(full).Hostname, Mounts: dataMounts(full)})
	}
	return all, nil
}
