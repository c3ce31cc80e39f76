package setup

import (
	"context"
	"fmt"

	"github.com/supervisord/supervisord/supervisor/api"
)

// view is the cluster as one host sees it.
type view struct {
	api.Status
	standbys []api.Standby
}

// observe returns the main project's view, with the services and standbys of the permanent side projects added.
func observe(ctx context.Context, h *Host) (view, error) {
	v, err := observeProject(ctx, h, "")
	if err != nil || v.SideProjects == 0 {
		return v, err
	}
	all, err := h.query[api.Projects](ctx, "report_projects", nil)
	if err != nil {
		return v, fmt.Errorf("list the projects: %w", err)
	}
	for _, p := range all.Projects {
		preview := p.ExpireSeconds > 0
		removed := p.State == api.ProjectRemoving || p.State == api.ProjectRemoved
		if p.Main || preview || removed {
			continue
		}
		side, err := observeProject(ctx, h, p.Name)
		if err != nil {
			return v, fmt.Errorf("project %s: %w", p.Name, err)
		}
		v.Services = append(v.Services, side.Services...)
		v.standbys = append(v.standbys, side.standbys...)
	}
	return v, nil
}

func observeProject(ctx context.Context, h *Host, project string) (v view, err error) {
	selection := variables{"side_project": project}
	if v.Status, err = h.query[api.Status](ctx, "report_status", selection); err != nil || len(v.Databases) == 0 {
		return v, err
	}
	databases, err := h.query[api.Databases](ctx, "report_databases", selection)
	v.standbys = databases.Standbys
	return v, err
}
