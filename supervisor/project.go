package supervisor

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/supervisord/supervisord/internal/cluster/membership"
	"github.com/supervisord/supervisord/internal/cluster/peer"
	"github.com/supervisord/supervisord/internal/cluster/replica"
	"github.com/supervisord/supervisord/internal/decide/imagefiles"
	"github.com/supervisord/supervisord/internal/decide/preflight"
	"github.com/supervisord/supervisord/internal/host/docker"
	"github.com/supervisord/supervisord/internal/host/upkeep"
	"github.com/supervisord/supervisord/internal/project/compose"
	"github.com/supervisord/supervisord/internal/project/deploy"
	"github.com/supervisord/supervisord/internal/project/resolve"
	"github.com/supervisord/supervisord/internal/project/specsync"
	"github.com/supervisord/supervisord/internal/state"
)

// projectParts holds the components that provide a revision's files on this host.
type projectParts struct {
	host   *resolve.Host
	copies *resolve.Copies
	// stop interrupts the replica's wait for a key. It is nil until the replica has keys.
	stop context.CancelFunc
}

func (s *Daemon) newProject() *projectParts {
	o := s.options
	host := resolve.NewHost(s.file, o.StateDir, s.projectSecret)
	host.Survey = s.survey
	return &projectParts{
		host: host,
		copies: &resolve.Copies{
			Host: o.Host, Cluster: s.replica, Log: o.Log.With("part", "project"),
			// systemd removes RunDir when the daemon stops, while containers keep running.
			Dir: filepath.Clean(o.RunDir) + "-files", ProgramDir: filepath.Join(o.StateDir, "programs"), EditDir: filepath.Join(o.StateDir, "edits"),
		},
	}
}

// newReleases returns the parts of a Releases that use this host's files and engine.
func (s *Daemon) newReleases() *deploy.Releases {
	names := docker.Names{Engine: s.engine}
	return &deploy.Releases{
		File: s.file, Projects: s.project.host, Survey: s.survey, Preflight: s.preflight, Unapplied: s.unapplied().Warnings,
		Names: names, Images: s.engine, Pin: s.pins().Pin, Pull: s.pull, PullThrough: s.pullThrough, Digest: names.Digest,
		ImageEnvironment: s.imageEnvironment, ImageVolumes: names.Volumes, ReadImageDirectory: s.readLocalImage, Try: s.tryInInstance,
		SideProjects: func(p state.Project, restricted bool) deploy.SideProject { return s.project.host.Side(p, restricted) },
	}
}

// readLocalImage implements deploy.Releases.ReadImageDirectory. It fetches nothing, because a dry run uses it too.
func (s *Daemon) readLocalImage(ctx context.Context, image, dir string, read func(io.Reader) error) error {
	has, err := s.engine.Has(ctx, image)
	if has {
		err = s.engine.ReadImageDirectory(ctx, image, dir, read)
	}
	if (!has && err == nil) || errors.Is(err, imagefiles.ErrNoDirectory) {
		return fs.ErrNotExist
	}
	return err
}

// projectSecret returns the key for the IDs of files and variables. It creates the cluster's
// key if there is none.
func (s *Daemon) projectSecret(ctx context.Context) ([]byte, error) {
	return s.node.Certs.Derive(ctx, "IDs of project files")
}

// survey identifies a host's copies of the named files and directories of the project.
func (s *Daemon) survey(ctx context.Context, h state.Host, names []string) (map[string]state.Fingerprint, error) {
	if h.Name == s.options.Host || s.wire == nil {
		return s.project.host.Fingerprints(names), nil
	}
	return peer.Fingerprints.Call(ctx, peer.NewClient(s.wire.Client()), h.Peer, names)
}

// preflight implements deploy.Releases.Preflight.
func (s *Daemon) preflight(ctx context.Context, h state.Host, q preflight.Query) (preflight.Findings, error) {
	if h.Name == s.options.Host || s.wire == nil {
		return s.preflightHere(ctx, q)
	}
	return peer.Preflight.Call(ctx, peer.NewClient(s.wire.Client()), h.Peer, q)
}

// preflightHere responds to a query about this host.
func (s *Daemon) preflightHere(ctx context.Context, q preflight.Query) (preflight.Findings, error) {
	f, err := s.engine.Preflight(ctx, q)
	if q.GRPC {
		f.LacksGRPC = s.balance.LacksGRPC(ctx)
	}
	return f, err
}

// useKeys makes the replica encrypt revisions.
func (s *Daemon) useKeys(ctx context.Context, m *membership.Record) {
	keys := &resolve.Keys{
		Host: s.options.Host, Ring: s.keys, Cluster: s.replica, Log: s.options.Log.With("part", "project"),
		Create: func(ctx context.Context) error { _, err := s.projectSecret(ctx); return err },
	}
	if m != nil {
		keys.Peers, keys.Addresses = s.peers(), m.Peers
	}
	ctx, s.project.stop = context.WithCancel(context.WithoutCancel(ctx))
	s.replica.UseKeys(replica.Keys{
		Cipher: s.keys, Shared: keys.Shared,
		Fetch: func(c state.Cluster, id string) error { return keys.Fetch(ctx, c, id) },
	})
}

// awaitsProject reports whether this host has no compose file to start a cluster with.
func (s *Daemon) awaitsProject() bool {
	if _, err := os.Lstat(s.options.Config); errors.Is(err, fs.ErrNotExist) {
		return true
	}
	text, err := compose.ReadFile(s.options.Config)
	return err == nil && string(text) == specsync.Placeholder
}

// removalSteps returns the steps that delete what a side project has left on a real host.
func (s *Daemon) removalSteps() []upkeep.RemovalStep {
	return []upkeep.RemovalStep{
		docker.Projects{Engine: s.engine}.Remove,
		func(_ context.Context, _ state.Cluster, p state.Project) error { return s.logs.RemoveProject(p.Name) },
		func(_ context.Context, _ state.Cluster, p state.Project) error {
			return s.project.host.RemoveSide(p.Name, p.Removal.Volumes)
		},
	}
}
