package nginx

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/supervisord/supervisord/lbconfig"
)

// round is the state of one call of Apply.
type round struct {
	*Applier
	// store is the Applier's store with the private files of cfg.
	store store
	cfg   lbconfig.Config
	// live is the generation that current points to. serving is the generation
	// that nginx reported, or 0 if none. They differ after a kill between the
	// swap and the reload, or if nginx is not running.
	live    tree
	serving uint64
	// want is the generation to make live. plain is its common file rendered
	// with live's number, for comparison.
	want     tree
	plain    []byte
	services map[string]string // keyed by file name
	rejected map[string]string
	// listed is the checksum of the list of instances that push wrote.
	listed uint32

	answered, settled time.Time
}

// begin starts a round: it removes leftovers, reads the live generation and
// renders the wanted one.
func (a *Applier) begin(ctx context.Context, cfg lbconfig.Config) (*round, error) {
	r := &round{Applier: a, store: a.store.forConfig(cfg), cfg: cfg, services: map[string]string{}, rejected: map[string]string{}}
	if err := a.main.removeCopy(); err != nil {
		return nil, err
	}
	live, err := a.store.current()
	if err != nil {
		return nil, err
	}
	r.live = live
	r.introduceBootMark()
	if n, err := a.generation(ctx); err == nil {
		r.serving = n
	} else {
		// The next nginx to start may be a different version.
		a.version = version{}
		a.testsOlder = false
	}
	a.detectVersion(ctx)
	r.cfg = a.withVersionFeatures(r.cfg)
	if err := a.store.clean(live.number, r.serving); err != nil {
		return nil, err
	}
	if err := a.store.cleanTexts(); err != nil {
		return nil, err
	}
	r.cfg.Texts = a.store.texts()
	r.findWorkerGroup(ctx)
	return r, r.render()
}

// render fills in want. A site that fails validation keeps its live file.
func (r *round) render() error {
	cfg := r.cfg
	cfg.Sites = nil
	// Repeat, because removing a site may invalidate the sites that are part of
	// it.
	for wrong := lbconfig.FieldErrors(r.cfg.Validate()); ; wrong = lbconfig.FieldErrors(cfg.Validate()) {
		for _, f := range wrong {
			if f.Service == "" {
				return f
			}
			r.reject(f.Service, f.Field+": "+f.Problem)
		}
		cfg.Sites = slices.DeleteFunc(slices.Clone(r.cfg.Sites), func(s lbconfig.Site) bool { _, is := r.rejected[s.Service]; return is })
		if len(wrong) == 0 {
			break
		}
	}
	// Use the lowest number above every generation that nginx may currently
	// report.
	cfg.Generation = max(r.cfg.Generation, r.live.number+1, r.serving+1)
	files, err := lbconfig.Render(cfg)
	if err != nil {
		return err
	}
	r.want = tree{number: cfg.Generation, files: map[string][]byte{}}
	for _, f := range files {
		r.want.files[f.Name] = f.Data
		r.services[f.Name] = f.Service
	}
	for service := range r.rejected {
		name := lbconfig.SiteFile(service)
		if last, ok := r.live.files[name]; ok {
			r.want.files[name] = last
		}
	}
	cfg.Generation = r.live.number
	cfg.Sites = nil
	common, err := lbconfig.Render(cfg)
	if err != nil {
		return err
	}
	r.plain = common[0].Data
	return nil
}

func (r *round) reject(service, reason string) {
	if before, ok := r.rejected[service]; ok {
		reason = before + "; " + reason
	}
	r.rejected[service] = reason
	r.log.Warn("a site keeps its last good configuration", "service", service, "reason", reason)
}

// differs reports whether want and live have different files, ignoring the
// generation number.
func (r *round) differs() bool {
	want := maps.Clone(r.want.files)
	want[lbconfig.CommonFile] = r.plain
	return !maps.EqualFunc(want, r.live.files, bytes.Equal)
}

// run applies the wanted configuration.
func (r *round) run(ctx context.Context) (lbconfig.Outcome, error) {
	if err := errors.Join(r.store.writeTexts(r.cfg), r.store.restrict(), r.shareUsers(), r.shareFileServer()); err != nil {
		return r.unchanged(), err
	}
	pushed, err := r.push(ctx)
	if err != nil {
		return r.unchanged(), err
	}
	outcome, err := r.configure(ctx)
	outcome.Changed = outcome.Changed || pushed
	if err == nil && outcome.Reloaded {
		err = r.syncInstances(ctx)
	}
	return outcome, err
}

// configure applies want, reloading if it differs from what nginx serves.
func (r *round) configure(ctx context.Context) (lbconfig.Outcome, error) {
	if !r.differs() {
		return r.confirm(ctx)
	}
	if err := r.prepare(ctx); err != nil {
		return r.unchanged(), errors.Join(err, r.store.clean(r.live.number, r.serving))
	}
	// Check again, because without the rejected sites there may be no change
	// left.
	if !r.differs() {
		if err := r.store.clean(r.live.number, r.serving); err != nil {
			return r.unchanged(), err
		}
		return r.confirm(ctx)
	}
	r.step("swapping", r.want.number)
	if err := r.store.point(r.want.number); err != nil {
		return r.unchanged(), err
	}
	return r.reload(ctx, r.want.number)
}

// unchanged returns the outcome for a round that did not change what nginx
// serves.
func (r *round) unchanged() lbconfig.Outcome { return lbconfig.Outcome{Generation: r.serving} }

// prepare stages want, then tests and syncs it concurrently, since both steps
// only read. Sites that nginx rejects are reverted in want.
func (r *round) prepare(ctx context.Context) error {
	r.step("staging", r.want.number)
	if err := r.store.stage(r.want, r.live); err != nil {
		return err
	}
	var g errgroup.Group
	var refused error
	g.Go(func() error { return r.store.sync(r.want, r.live) })
	g.Go(func() error {
		refused = r.test(ctx, r.want.number)
		return nil
	})
	if err := g.Wait(); err != nil {
		return err
	}
	if refused == nil {
		return nil
	}
	if err := r.salvage(ctx, refused); err != nil {
		return err
	}
	return r.store.sync(r.want, r.live)
}

// test makes nginx check generation n as if it were live.
func (r *round) test(ctx context.Context, n uint64) error {
	r.step("testing", n)
	dir := r.store.dir(n)
	if err := r.main.writeCopy(dir); err != nil {
		return err
	}
	r.step("copied the main file", n)
	err := r.process.Test(ctx, r.main.copyFile())
	if refused, ok := errors.AsType[*ConfigError](err); ok {
		// The testing binary may be older than the nginx that reported its
		// version.
		r.version = version{}
		// Replace the temporary paths in nginx's message, which will no longer
		// exist when it is read.
		names := strings.NewReplacer(append(r.store.textNames(r.cfg), dir+"/", "", r.main.copyFile(), r.main.file)...)
		err = &ConfigError{Reason: names.Replace(refused.Reason)}
	}
	return errors.Join(err, r.main.removeCopy())
}

// salvage finds the sites that made nginx reject want. It starts from the last
// good files and adds the changed sites one at a time, so that the result has
// been tested as a whole.
func (r *round) salvage(ctx context.Context, cause error) error {
	var refused *ConfigError
	if !errors.As(cause, &refused) {
		return cause
	}
	wanted := map[string][]byte{}
	for name, data := range r.want.files {
		last, was := r.live.files[name]
		if r.services[name] == "" || (was && bytes.Equal(last, data)) {
			continue
		}
		wanted[name] = data
		if err := r.set(name, last); err != nil {
			return err
		}
	}
	err := r.test(ctx, r.want.number)
	if errors.As(err, &refused) {
		// None of the changed sites is at fault.
		err = r.withoutSideSites(ctx, wanted, err)
	}
	if err != nil {
		return err
	}
	for _, name := range r.mainFirst(wanted) {
		good := r.want.files[name]
		if err := r.set(name, wanted[name]); err != nil {
			return err
		}
		err := r.test(ctx, r.want.number)
		if errors.As(err, &refused) {
			r.reject(r.services[name], refused.Reason)
			err = r.set(name, good)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// set changes one file of want, in memory and on disk. If data is nil, it
// removes the file.
func (r *round) set(name string, data []byte) error {
	delete(r.want.files, name)
	if data != nil {
		r.want.files[name] = data
	}
	return r.store.put(r.want.number, name, data, r.live)
}

// step logs a round's progress, for debugging hangs.
func (r *round) step(name string, generation uint64) {
	r.log.Debug("configuring nginx", "step", name, "generation", generation)
}

// generation queries nginx for its generation, with a timeout of one second.
func (a *Applier) generation(ctx context.Context) (uint64, error) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	n, err := a.process.Generation(ctx)
	if err != nil {
		return 0, fmt.Errorf("checking what nginx serves: %w", err)
	}
	return n, nil
}
