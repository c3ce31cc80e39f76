// Package deploy deploys compose files. It parses the file as this host would
// parse its own, checks that the images are on every host that needs them and
// that there is capacity for the first new instances, takes the requested
// backups, and commits.
//
// It never starts or stops an instance. The leader plans the rollout from what
// was committed.
package deploy

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/cluster/follow"
	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/decide/preflight"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/state/stateformat"
)

// Cluster provides this host's view of the cluster.
type Cluster interface {
	follow.Writable
	follow.Lagging
}

// File parses compose files as this host parses its own.
type File interface {
	// SetImage replaces the image of a service in a file's text.
	SetImage(text []byte, service, image string) ([]byte, error)
	// Parse parses a file's text and returns the spec and any warnings.
	Parse(ctx context.Context, text []byte) (spec state.Spec, warnings []string, err error)
}

// Fetcher ensures that an image is on this host.
type Fetcher interface {
	Fetch(ctx context.Context, image string) error
}

// Peers calls other hosts by address.
type Peers interface {
	Fetch(ctx context.Context, address, image string) error
}

// Releases deploys compose files.
type Releases struct {
	Host    string
	Cluster Cluster
	File    File
	// Projects resolves deploys in place of File. It may be nil.
	Projects Projects
	Images   Fetcher
	// Pin resolves the image names of a new revision to fixed images; see Pins.
	Pin func(ctx context.Context, c state.Cluster, spec state.Spec, again func(service string) bool) state.Spec
	// Pull pulls a tag from its registry and returns the image that it names. If it is
	// nil, images that this host has are not pulled again.
	Pull func(ctx context.Context, image string) (state.Pin, error)
	// PullThrough is Pull with the registry credentials of another host. It may be nil.
	PullThrough func(ctx context.Context, h state.Host, image string) (state.Pin, error)
	// Digest returns the digest of a tag in its registry. If it is nil, side projects pull the tags
	// that they share with other projects.
	Digest func(ctx context.Context, image string) (string, error)
	// Names finds the images that pull_policy forbids to pull. It may be nil.
	Names Names
	// ImageEnvironment returns the variables that an image defines, or nil if this host cannot
	// read them. If it is nil, only the tag shows the version of a database.
	ImageEnvironment func(ctx context.Context, image string) []string
	// ImageVolumes returns the paths that an image declares as volumes. It may be nil.
	ImageVolumes func(ctx context.Context, image string) ([]string, error)
	// ReadImageDirectory calls read with a tar archive of a directory in an image. The error wraps fs.ErrNotExist
	// if this host lacks the image, or the image lacks the directory. It may be nil.
	ReadImageDirectory func(ctx context.Context, image, dir string, read func(io.Reader) error) error
	// Try runs a command with an input in an instance on any host, and returns its exit code. If it is nil,
	// changed passwords are not checked.
	Try func(ctx context.Context, instance string, argv []string, input string) (int, error)
	// Peers is nil in a single-host cluster.
	Peers Peers
	// Ping checks that the daemon at an address responds. It may be nil.
	Ping func(ctx context.Context, address string) error
	// BackUp takes the backups required before a new revision is applied, and
	// returns an error if one fails.
	BackUp func(ctx context.Context, c state.Cluster, by string) error
	// TakeBackups replaces BackUp if it is set. It also maps each service to the ID of its backup,
	// which is committed with the revision.
	TakeBackups func(ctx context.Context, c state.Cluster, by string) (map[string]string, error)
	// Unapplied returns warnings about the settings that Docker on this host would
	// not apply. It may be nil.
	Unapplied func(ctx context.Context, spec state.Spec) []string
	// Survey identifies a host's copies of the named files and directories of the project. If it is
	// nil, the mounts that are not part of a revision are not compared.
	Survey func(ctx context.Context, h state.Host, names []string) (map[string]state.Fingerprint, error)
	// Preflight asks a host about its data, engine and nginx. It may be nil.
	Preflight func(ctx context.Context, h state.Host, q preflight.Query) (preflight.Findings, error)
	// SideProjects returns what replaces Projects for a side project, and resolves its files into specs
	// with qualified names. If it is nil, side projects cannot be deployed.
	SideProjects func(p state.Project, restricted bool) SideProject

	target    state.DeployTarget
	rehearsal bool
	// project is the side project as the deploy will leave it; see admit.
	project state.Project
	// side is nil for the main project.
	side SideProject
}

// Deploy applies a compose file. It waits for earlier deploys of the project, parses the file
// as this host would parse its own, ensures that the images are on the hosts that may need them,
// checks that there is capacity for the first new instances, and commits. The leader
// then performs the rollout, and the hosts update their files. A deploy that
// changes nothing resumes the active release if that is paused.
func (r *Releases) Deploy(ctx context.Context, d exchange.Deploy) (exchange.Deployment, error) {
	if !r.Cluster.Connected() {
		return exchange.Deployment{}, &exchange.Error{
			Status: http.StatusServiceUnavailable, Message: "this host cannot reach the cluster; deploy from another host",
		}
	}
	arrival := r.current()
	if _, _, err := r.admit(arrival, d); err != nil {
		return exchange.Deployment{}, err
	}
	leave, err := r.awaitTurn(ctx, r.author(d))
	if err != nil {
		return exchange.Deployment{}, err
	}
	c := r.current()
	var done exchange.Deployment
	if err = checkWait(arrival, c, d); err == nil {
		done, err = r.deploy(ctx, c, d)
	}
	if failure := leave(); failure != nil {
		done.Warnings = append(done.Warnings, fmt.Sprintf("the next deploy may wait for up to %s: %v", turnLease, failure))
	}
	done.Base = &c
	return done, err
}

// deploy applies a compose file on top of c.
func (r *Releases) deploy(ctx context.Context, c state.Cluster, d exchange.Deploy) (done exchange.Deployment, err error) {
	if r, d, err = r.admit(c, d); err != nil {
		return done, err
	}
	if err := checkRebuild(c, d); err != nil {
		return done, err
	}
	if d.AcceptErrors && d.Canary > 0 {
		return done, &exchange.Error{Status: http.StatusBadRequest, Message: "a canary is judged by its errors, so it cannot accept them"}
	}
	if paused(c) && d.Text == "" && len(d.Images) == 0 && d.Project == nil && !d.Pull && d.Canary == 0 {
		return exchange.Deployment{Revision: c.Spec.Revision}, r.resume(ctx, c, d)
	}
	p, err := r.prepare(ctx, c, d)
	spec := p.spec
	done = exchange.Deployment{Revision: c.Spec.Revision, Warnings: p.warnings}
	switch {
	case err != nil:
		return done, err
	case spec.Same(c.Spec) && paused(c) && d.Canary == 0 && len(c.Rollout.Restores) > 0:
		// Resuming would discard writes, which a routine deploy of the same file does not ask for.
		return done, unrestored(c)
	case spec.Same(c.Spec) && paused(c) && d.Canary == 0:
		return done, r.resume(ctx, c, d)
	case changesNothing(c, spec, d) && r.target.Options != (state.ProjectOptions{}):
		return done, r.renew(ctx, c)
	case changesNothing(c, spec, d) && d.Restore != nil && c.Rebuild.Active():
		return done, r.propose(ctx, r.rebuild(d)...)
	case changesNothing(c, spec, d):
		return done, r.recordProvenance(ctx, c, spec)
	}
	if err := confirmed(c, spec, d); err != nil {
		return done, err
	}
	if err := r.ensureImages(ctx, c, c.WithStorage(spec)); err != nil {
		return done, err
	}
	first, err := r.checkStorage(ctx, c, spec, d)
	if err = cmp.Or(err, checkCapacity(p.short)); err != nil {
		return done, err
	}
	for _, pending := range c.Rollout.Restores {
		if d.Canary == 0 {
			done.Warnings = append(done.Warnings, fmt.Sprintf("%s: this cancels the rollback's restore of %s", pending.Service, pending.Backup))
		}
	}
	done.Revision, err = r.start(ctx, c, spec, d, append(first, r.rebuild(d)...))
	return done, err
}

// start takes the required backups and commits a spec, as a release or as a canary. The commands in first
// precede a release. It returns the active revision.
func (r *Releases) start(ctx context.Context, c state.Cluster, spec state.Spec, d exchange.Deploy, first []state.Command) (uint64, error) {
	// A backup that fails before the commit changes nothing. But a backup must wait for a running
	// migration or a new password, so the rollout then takes it, unless the storage is about to change.
	// A rebuild has nothing to back up yet.
	d.NoBackup = d.NoBackup || c.Rebuild.Active()
	changesLogin := func(name string) bool { return state.ChangesBackupLogin(c.Spec, spec, name) }
	blocked := plan.Migrating(c) || (slices.ContainsFunc(c.Spec.BackedUp(), changesLogin) && c.Supports(stateformat.SafeDefaults))
	later := !d.NoBackup && blocked && d.Confirm == nil && d.Canary == 0
	// The rollout also takes the backups that only the new spec requires, and those of stopped databases.
	complete := d.NoBackup || (!later && !c.Supports(stateformat.SafeDefaults))
	set := state.SetSpec{
		Spec: spec, Base: c.Spec.Revision, Host: r.Host, By: r.author(d), Confirm: d.Confirm, BackedUp: complete,
		Options: r.target.Options, AcceptErrors: d.AcceptErrors,
	}
	var cmd state.Command = set
	if d.Canary > 0 {
		cmd = state.StartCanary{Spec: spec, Base: c.Spec.Revision, Share: d.Canary, By: r.author(d)}
	}
	// A deploy that the state rejects must neither take backups nor start a rebuild.
	err := try(c, append(first, cmd)...)
	if err != nil {
		return c.Spec.Revision, err
	}
	if d.NoBackup {
		set.Backups = map[string]string{}
	} else if !later {
		// A rollback or an edit makes the backup fail. The commit then reports the conflict, or finds that
		// the same spec is already active.
		if set.Backups, err = r.backUp(ctx, c, r.author(d)); err != nil && r.current().Spec.Revision <= c.Spec.Revision {
			return c.Spec.Revision, err
		}
	}
	if err := r.removePreviews(ctx, c, spec); err != nil {
		return c.Spec.Revision, err
	}
	if d.Canary > 0 {
		return c.Spec.Revision, r.propose(ctx, cmd)
	}
	return r.commit(ctx, set, first...)
}

// try returns the error that proposing commands on top of c would have. The state applies each
// command of a proposal on its own, even if it rejects another.
func try(c state.Cluster, cmds ...state.Command) error {
	_, errs := state.Apply(c, c.Index+1, state.Proposal{At: c.Time, Commands: cmds})
	return state.Refused(errs)
}

// backUp takes the backups before a deploy. It returns nil if their IDs are unknown.
func (r *Releases) backUp(ctx context.Context, c state.Cluster, by string) (map[string]string, error) {
	if r.TakeBackups == nil {
		return nil, r.BackUp(ctx, c, by)
	}
	return r.TakeBackups(ctx, c, by)
}

func (r *Releases) author(d exchange.Deploy) string { return cmp.Or(d.By, "a deploy on "+r.Host) }

// checkCapacity returns an error if a service's first new instance fits on no host.
func checkCapacity(short map[string]string) error {
	if len(short) == 0 {
		return nil
	}
	var all []string
	for _, name := range slices.Sorted(maps.Keys(short)) {
		all = append(all, name+": "+short[name])
	}
	return &exchange.Error{Status: http.StatusConflict, Message: "there is no capacity for the first new instance of " + strings.Join(all, "; "),
		Hint: "add capacity, lower the count with supervisord scale SERVICE N, or accept downtime with deploy.update_config.order: stop-first"}
}

// confirmed returns an error if a deploy lacks a confirmation that it needs.
func confirmed(c state.Cluster, spec state.Spec, d exchange.Deploy) error {
	if d.Canary > 0 {
		if e := c.CheckChange(spec, nil); e != nil {
			return &exchange.Error{Status: http.StatusConflict, Message: e.Error(), Hint: "a canary cannot change storage or the project; deploy that change first"}
		}
	}
	if err := cmp.Or(checkRestorable(spec, d), checkGroups(c, spec)); err != nil {
		return err
	}
	if e := c.CheckChange(spec, d.Confirm); e != nil {
		return e
	}
	return nil
}

// specOf parses the spec to deploy.
func (r *Releases) specOf(ctx context.Context, c state.Cluster, d exchange.Deploy) (spec state.Spec, warnings []string, err error) {
	text := []byte(d.Text)
	if d.Text == "" {
		if text = []byte(c.Spec.Source); len(text) == 0 {
			return spec, nil, &exchange.Error{Status: http.StatusConflict, Message: "the text of the active compose file is not available; specify a file with -f"}
		}
	}
	for _, service := range slices.Sorted(maps.Keys(d.Images)) {
		if text, err = r.File.SetImage(text, state.Unqualify(c.Scope(), service), d.Images[service]); err != nil {
			return state.Spec{}, nil, invalidFile(err)
		}
	}
	if spec, warnings, err = r.resolve(ctx, c, text, d); err != nil {
		return state.Spec{}, nil, err
	}
	for service, image := range d.Images {
		// A preview omits its scheduled jobs.
		if got := spec.Services[service].Container.Image; got != image && (got != "" || !r.project.IsPreview()) {
			return state.Spec{}, nil, invalidFile(fmt.Errorf("an override keeps the image of %s at %q", service, got))
		}
	}
	return spec, warnings, nil
}

func invalidFile(err error) error {
	return &exchange.Error{Status: http.StatusUnprocessableEntity, Message: err.Error(), Hint: "nothing was changed"}
}

// ensureImages ensures that the image of each changed service is on every host
// that may run it, pulling it if necessary.
func (r *Releases) ensureImages(ctx context.Context, c state.Cluster, spec state.Spec) error {
	return imagesError(spec, r.missingImages(ctx, c, spec))
}

// missingImages is ensureImages, and maps each image that a host lacks to the failures.
func (r *Releases) missingImages(ctx context.Context, c state.Cluster, spec state.Spec) map[string][]string {
	wanted := map[string]map[string]bool{}
	for name, s := range spec.Services {
		if s.Hash == c.Spec.Services[name].Hash {
			continue
		}
		for _, h := range r.imageHosts(c, spec, s) {
			image := s.Container.Source()
			if wanted[image] == nil {
				wanted[image] = map[string]bool{}
			}
			wanted[image][h.Name] = true
		}
	}
	return r.fetchAll(ctx, c, wanted)
}

// imagesError returns the error for a result of missingImages, or nil if it is empty.
func imagesError(spec state.Spec, missing map[string][]string) error {
	failed := slices.Concat(slices.Collect(maps.Values(missing))...)
	if len(failed) == 0 {
		return nil
	}
	slices.Sort(failed)
	hint := "push them to a registry that the hosts can pull from, or load them there (docker load)"
	for _, s := range spec.Services {
		if s.HasBuild && s.Container.Named == "" && builtFrom(s.Container.Image) == "" && missing[s.Container.Source()] != nil {
			hint = "add --build to build the services that have a build key, or " + hint
			break
		}
	}
	return &exchange.Error{Status: http.StatusConflict, Message: "not every host has the images: " + strings.Join(failed, "; "), Hint: hint}
}

// imageHosts returns the hosts that need the image of a service in spec.
func (r *Releases) imageHosts(c state.Cluster, spec state.Spec, s state.Service) (hosts []state.Host) {
	for h := range c.Hosts.Values() {
		if !h.IsLost() && mayRun(c, spec, s, h) {
			hosts = append(hosts, h)
		}
	}
	// Pool hosts copy their images from a permanent host, even if only they run the service.
	isSource := func(h state.Host) bool {
		return !c.InPool(h.Name) && !h.IsLost() && (c.Pool.Platform == "" || h.Platform == c.Pool.Platform)
	}
	onPermanentHost := slices.ContainsFunc(hosts, func(h state.Host) bool { return !c.InPool(h.Name) })
	onPoolHost := slices.ContainsFunc(hosts, func(h state.Host) bool { return c.InPool(h.Name) })
	c.Spec = spec
	if c.Main().Spec.HostPool == nil || slices.ContainsFunc(hosts, isSource) || (onPermanentHost && !onPoolHost) {
		return hosts
	}
	self, _ := c.Hosts.Get(r.Host)
	candidates := append([]state.Host{self}, c.PermanentHosts()...)
	if at := slices.IndexFunc(candidates, isSource); at >= 0 {
		hosts = append(hosts, candidates[at])
	}
	return hosts
}

// mayRun reports whether a host may get instances of a service in spec. A draining pool host
// does not count, because its deletion must not fail a deploy.
func mayRun(c state.Cluster, spec state.Spec, s state.Service, h state.Host) bool {
	c.Spec = spec
	if c.InPool(h.Name) && (h.Draining || c.NeedsPermanentHost(s) || (!s.Global && spec.HostDependency(s, c.Main().Spec.HostPool) != "")) {
		return false
	}
	_, against := s.Placement.Against(h)
	home := c.HomeOf(s)
	return !against && (home == "" || home == h.Name)
}

// HaveImages ensures that the images of the given services are on every host
// that may run them.
func (r *Releases) HaveImages(ctx context.Context, services []string) error {
	c := r.current()
	wanted := c.Spec
	wanted.Services = map[string]state.Service{}
	for _, name := range services {
		if s, ok := c.Spec.Services[name]; ok {
			wanted.Services[name] = s
		}
	}
	c.Spec.Services = nil
	return r.ensureImages(ctx, c, wanted)
}
