package supervisor

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"path/filepath"
	"slices"
	"time"

	"github.com/supervisord/supervisord/autoscale"
	"github.com/supervisord/supervisord/backup"
	"github.com/supervisord/supervisord/backup/dump"
	"github.com/supervisord/supervisord/lbconfig/nginx"
	"github.com/supervisord/supervisord/supervisor/adoption"
	"github.com/supervisord/supervisord/supervisor/agent"
	"github.com/supervisord/supervisord/supervisor/certs"
	"github.com/supervisord/supervisord/supervisor/compose"
	"github.com/supervisord/supervisord/supervisor/databases"
	"github.com/supervisord/supervisord/supervisor/engine"
	"github.com/supervisord/supervisord/supervisor/engine/relays"
	"github.com/supervisord/supervisord/supervisor/exchange"
	"github.com/supervisord/supervisord/supervisor/images"
	"github.com/supervisord/supervisord/supervisor/internal/containers/keep"
	"github.com/supervisord/supervisord/supervisor/membership"
	"github.com/supervisord/supervisord/supervisor/network"
	"github.com/supervisord/supervisord/supervisor/relay"
	"github.com/supervisord/supervisord/supervisor/release"
	"github.com/supervisord/supervisord/supervisor/replica"
	"github.com/supervisord/supervisord/supervisor/sample"
	"github.com/supervisord/supervisord/supervisor/state"
	"github.com/supervisord/supervisord/supervisor/tasks"
)

// The daemon's components do not import each other. Each declares what it needs
// in its own terms, and the adapters in this file translate between them.

// measure returns a function that samples this host's running containers.
func measure(r *replica.Replica, containers func() []agent.Container, s Sampler) func(context.Context, time.Time) ([]autoscale.Sample, error) {
	return func(ctx context.Context, now time.Time) ([]autoscale.Sample, error) {
		c, _ := r.Current()
		var targets []sample.Target
		for _, k := range containers() {
			if !k.Running || k.PID == 0 {
				continue
			}
			t := sample.Target{Instance: k.Instance, Container: k.ID, PID: k.PID, CPULimit: k.CPULimit, MemoryLimit: k.MemoryLimit}
			if service, _ := c.Service(k.Service); service.Ingress != nil {
				t.Port = service.Ingress.Port
			}
			t.Work = mayBeChosen(c, k.Service)
			targets = append(targets, t)
		}
		return s.Sample(ctx, now, targets)
	}
}

// The agent finds this interface with a type assertion, which would fail silently.
var _ agent.WorkReader = (*sample.Sampler)(nil)

// mayBeChosen reports whether the work of a service's instances can decide which one leaves, or whether they sleep.
func mayBeChosen(c state.Cluster, service string) bool {
	instances := 0
	for range c.Of(service) {
		if instances++; instances > 1 {
			return true
		}
	}
	s, _ := c.Service(service)
	return s.Autoscale != nil || s.Project != ""
}

// obtain returns the function that Docker's client uses to fetch missing images
// from other hosts or a registry.
func obtain(fetch func(context.Context, string) error) func(ctx context.Context, ref string) error {
	shared := &sharedFetch{fetch: fetch, active: map[string]*imageTransfer{}}
	return func(ctx context.Context, ref string) error {
		err := shared.do(ctx, ref)
		if errors.Is(err, images.ErrSilent) {
			return unavailableError{err}
		}
		return err
	}
}

// unavailableError marks an error that is not attributed to a service or
// release.
type unavailableError struct{ error }

// Is makes errors.Is match agent.ErrUnavailable.
func (unavailableError) Is(target error) bool { return target == agent.ErrUnavailable }

// Unwrap returns the underlying error.
func (e unavailableError) Unwrap() error { return e.error }

// pull pulls a tag from its registry and returns the image that it now names.
func (s *Supervisor) pull(ctx context.Context, image string) (state.Pin, error) {
	fetch := &images.Fetcher{Host: s.options.Host, Engine: s.engine, Pulls: &s.pulls}
	if err := fetch.Pull(ctx, image); err != nil {
		return state.Pin{}, err
	}
	found, _, err := engine.Names{Engine: s.engine}.Look(ctx, image)
	return found.Pin, err
}

// imageEnvironment returns the variables that an image defines, or nil if it cannot be read.
func (s *Supervisor) imageEnvironment(ctx context.Context, image string) []string {
	env, err := engine.Names{Engine: s.engine}.Environment(ctx, image)
	if err != nil {
		s.options.Log.WarnContext(ctx, "cannot read the database version from an image, using its tag", "image", image, "err", err)
	}
	return env
}

// probeForeign health-checks another tool's container in the same way as an
// instance.
func probeForeign(p agent.Prober) adoption.Probe {
	return func(ctx context.Context, s state.Service, f adoption.Foreign, address string) error {
		as := agent.Container{ID: f.ID, Name: f.Name, Service: s.Name, Running: true, Address: address}
		for _, name := range slices.Sorted(maps.Keys(f.Networks)) {
			if as.IP == "" {
				as.IP = f.Networks[name]
			}
		}
		_, err := p.Probe(ctx, s, as)
		return err
	}
}

// databaseContainers adapts Docker for the components that run database clients
// in this host's containers.
type databaseContainers struct{ *engine.Engine }

var _ tasks.Containers = databaseContainers{}

// Run implements tasks.Containers and databases.Containers.
func (d databaseContainers) Run(ctx context.Context, id string, c dump.Command) (int, error) {
	code, err := d.Engine.Run(ctx, id, engine.Command(c))
	if errors.Is(err, engine.ErrNotRunning) {
		err = fmt.Errorf("%w: %w", tasks.ErrNotRunning, err)
	}
	return code, err
}

// StartScratch implements tasks.Containers.
func (d databaseContainers) StartScratch(ctx context.Context, s tasks.Scratch) (id string, err error) {
	return d.Engine.StartScratch(ctx, engine.Scratch(s))
}

// backupSigner returns a signer for backup manifests, with a key that all hosts
// derive from the cluster key.
func backupSigner(c *certs.Certifier) func(context.Context) (backup.Signer, error) {
	return func(ctx context.Context) (backup.Signer, error) {
		seed, err := c.Derive(ctx, "manifests of backups")
		if err != nil {
			return backup.Signer{}, err
		}
		return backup.NewSigner(seed)
	}
}

// removeImage adapts image removal for images.GC.
func removeImage(e *engine.Engine) func(ctx context.Context, image string) error {
	return func(ctx context.Context, image string) error {
		err := e.RemoveImage(ctx, image)
		if errors.Is(err, engine.ErrImageUsed) {
			return fmt.Errorf("%w: %w", images.ErrUsed, err)
		}
		return err
	}
}

// engineStats returns Docker's stats stream as a sample source, for containers
// whose cgroups cannot be read.
func engineStats(e *engine.Engine) sample.Source {
	return sample.SourceFunc(func(ctx context.Context, container string, f func(sample.Reading)) error {
		return e.StatsStream(ctx, container, func(r engine.Stat) { f(sample.Reading(r)) })
	})
}

// engineLogs adapts container logs for instances.Local.
func engineLogs(e *engine.Engine) func(ctx context.Context, container string, q exchange.LogQuery, stdout, stderr io.Writer) error {
	return func(ctx context.Context, container string, q exchange.LogQuery, stdout, stderr io.Writer) error {
		o := engine.LogOptions{Follow: q.Follow, Since: q.Since, Tail: q.Tail, Timestamps: q.Timestamps}
		return e.Logs(ctx, container, o, stdout, stderr)
	}
}

// nginxIn adapts a Docker container to nginx.Container, translating its errors.
type nginxIn struct{ *engine.Named }

// Signal implements nginx.Container.
func (c nginxIn) Signal(ctx context.Context, signal string) error {
	err := c.Named.Signal(ctx, signal)
	if errors.Is(err, engine.ErrNotRunning) {
		return fmt.Errorf("%w: %w", nginx.ErrNotRunning, err)
	}
	return err
}

// relays returns the runner of relay containers, which contain only this
// binary.
func (s *Supervisor) relays() *relays.Engine {
	return &relays.Engine{Host: s.options.Docker, Dirs: relay.Dirs(filepath.Join(s.options.StateDir, "links"))}
}

// networkOptions returns the options of the component that connects to services
// on other hosts.
func (s *Supervisor) networkOptions(e *relays.Engine) *network.Options {
	return &network.Options{
		Engine: e, Control: e.Dirs, Identity: membership.IdentityPath(s.options.StateDir),
		Ports: sample.Listening,
	}
}

// metricCommands runs the commands that print application metrics.
type metricCommands struct{ *engine.Engine }

// Run implements appmetric.Runtime.
func (m metricCommands) Run(ctx context.Context, container string, argv []string, stdout, stderr io.Writer) (int, error) {
	return m.Engine.Run(ctx, container, engine.Command{Argv: argv, Stdout: stdout, Stderr: stderr})
}

// runningAt maps each instance with a running container on this host to its IP
// address.
func runningAt(all []agent.Container) map[string]string {
	by := map[string]string{}
	for _, c := range all {
		if c.Running {
			by[c.Instance] = c.IP
		}
	}
	return by
}

// addressesOf maps source IP addresses to this host's instances.
func addressesOf(all []agent.Container, relays *network.Network) map[string]string {
	by := map[string]string{}
	for _, c := range all {
		for _, ip := range c.IPs {
			by[ip] = c.Instance
		}
	}
	if relays != nil {
		for _, k := range relays.Relays() {
			for _, ip := range k.Addresses {
				by[ip] = databases.LocalProxy
			}
		}
		// The relays include the gateway.
		for _, ip := range relays.Gateways() {
			by[ip] = databases.Relay
		}
	}
	return by
}

// localContainers returns this host's running containers in the form that its
// relays need.
func localContainers(all []agent.Container) []network.Local {
	var running []network.Local
	for _, c := range all {
		if c.Running {
			running = append(running, network.Local{Instance: c.Instance, Container: c.ID, IP: c.IP, PID: c.PID})
		}
	}
	return running
}

// imageSource serves this host's images to other hosts.
type imageSource struct {
	*engine.Engine
	*images.Tracker
	copies keep.Store
}

// releaseBackend deploys compose files and reports the progress of image pulls.
type releaseBackend struct {
	*release.Releases
	images.Overview
	// awaitsProject reports whether the daemon was started without a project.
	awaitsProject func() bool
	// file is the path of the compose file.
	file string
}

// SetAutoscale edits a service's x-autoscale in the text of the compose file.
func (b releaseBackend) SetAutoscale(text []byte, service string, values map[string]string) ([]byte, error) {
	return compose.SetAutoscale(filepath.Base(b.file), text, service, values)
}
