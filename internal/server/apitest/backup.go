package apitest

import (
	"context"
	"net/http"
	"strings"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/supervisor/api"
)

// BeginTask commits a task for the first host but does not run it.
func (b *Backend) BeginTask(ctx context.Context, o api.TaskOrder) (state.Task, error) {
	c, _ := b.Current()
	cmd := state.BeginTask{Kind: o.Kind, Service: o.Service, Backup: o.Backup, To: o.To, By: o.By, Before: o.Before}
	if r, ok := c.FindBackup(o.Backup); ok {
		cmd.Service = r.Service
	}
	if to, ok := strings.CutPrefix(o.To, "service:"); ok && c.ProjectOf(to) != c.ProjectOf(cmd.Service) {
		cmd.Service = to
	}
	if cmd.Service == "" {
		return state.Task{}, &api.Error{Status: http.StatusNotFound, Message: "there is no backup " + o.Backup}
	}
	cmd.Host, _, _ = c.Hosts.First()
	if err := b.Propose(ctx, cmd); err != nil {
		return state.Task{}, err
	}
	c, _ = b.Current()
	t, _ := c.Tasks.Get(cmd.Service)
	return t, nil
}

// TaskProgress reports every task as half done.
func (b *Backend) TaskProgress(_ context.Context, host string) []api.TaskProgress {
	c, _ := b.Current()
	var out []api.TaskProgress
	for t := range c.Tasks.Values() {
		if t.Host == host {
			out = append(out, api.TaskProgress{ID: t.ID, Kind: string(t.Kind), Service: t.Service, Host: host, Backup: t.Backup, Phase: "dump", Dumped: 50 << 20, Stored: 7 << 20, Seconds: 2})
		}
	}
	return out
}
