package supervisor

import (
	"context"

	"github.com/supervisord/supervisord/backup"
	"github.com/supervisord/supervisord/internal/base/tempname"
	"github.com/supervisord/supervisord/internal/cluster/follow"
	"github.com/supervisord/supervisord/internal/cluster/peer"
	"github.com/supervisord/supervisord/internal/data/sandbox"
	"github.com/supervisord/supervisord/internal/data/tasks"
	"github.com/supervisord/supervisord/internal/decide/rehearsal"
	"github.com/supervisord/supervisord/internal/host/docker"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/supervisor/api"
)

// assembleSandbox creates the component that rehearses migrations on this host.
func (s *Daemon) assembleSandbox() {
	log := s.options.Log.With("part", "rehearsal")
	images := &sandbox.Images{
		Current: s.replica.Current, Has: docker.HasPinned(s.engine), Tags: docker.Names{Engine: s.engine}.Tags,
		Remove: s.engine.RemoveImage, Log: log,
		Pin: func(ctx context.Context, image string) (string, error) {
			named, _, err := docker.Names{Engine: s.engine}.Look(ctx, image)
			return named.Pin.Image, err
		},
	}
	s.node.Loops.AddStep("rehearsal image collector", follow.CaughtUp, images.NewStep())
	s.sandbox = sandbox.NewHost(sandbox.Options{
		Containers: sandboxContainers{s.engine, s.data, s.node.Tasks}, Connect: sandbox.Postgres(databaseContainers{s.engine}), Log: log,
		Prepare: func(ctx context.Context, o rehearsal.Order) func() {
			images.Note(ctx, o)
			releaseFiles := s.project.copies.Hold(o.Files())
			return func() {
				releaseFiles()
				images.Untag(context.WithoutCancel(ctx), o)
			}
		},
	})
}

// sandboxContainers implements sandbox.Containers.
type sandboxContainers struct {
	*docker.Engine
	docker.Data
	tasks *tasks.Runner
}

// WithCopy implements sandbox.Containers.
func (c sandboxContainers) WithCopy(
	ctx context.Context, task string, o rehearsal.Order, p *backup.Progress, use func(context.Context, string) error,
) error {
	return c.tasks.WithCopy(ctx, task, o, p, use)
}

// StartJob implements sandbox.Containers.
func (c sandboxContainers) StartJob(ctx context.Context, task, copyID string, spec state.Container) (string, error) {
	return c.StartScratch(ctx, docker.Scratch{Task: task, Name: tempname.New("rehearsal-job"), Spec: spec, Joins: copyID})
}

// migrationBackend rehearses the migrations of deploys.
type migrationBackend struct{ *Daemon }

// RehearseMigrations implements api.MigrationBackend.
func (b migrationBackend) RehearseMigrations(
	ctx context.Context, target state.DeployTarget, d api.Deploy, private bool, send func(api.MigrationUpdate),
) (api.MigrationReport, error) {
	c, _ := b.node.Cluster.Current()
	c = c.In(target.Project)
	spec, warnings, err := b.node.Releases.In(target).Resolve(ctx, c, d, b.pins())
	if err != nil {
		return api.MigrationReport{}, err
	}
	hosts := sandbox.Cluster{Name: b.options.Host, Here: b.sandbox, Spare: b.node.Tasks.Spare()}
	if b.wire != nil {
		hosts.Peers = peer.NewClient(b.wire.Client())
	}
	report, err := hosts.Rehearse(ctx, c, spec, private, send)
	report.Warnings = warnings
	return report, err
}
