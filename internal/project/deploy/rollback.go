package deploy

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/decide/dbversion"
	"github.com/supervisord/supervisord/internal/state"
)

// Reachable ensures that every responding host has the images of a retained revision, so
// that a rollback to it is possible. If it is not, the error lists the
// revisions that can be rolled back to. It then calls CheckVersions. If the rollback is possible without some
// services, the error is a *state.PartialRollbackError.
func (r *Releases) Reachable(ctx context.Context, revision uint64) error {
	c := r.current()
	to, ok := c.Releases.Get(state.ReleaseKey(revision))
	if !ok {
		return &exchange.Error{Status: http.StatusNotFound, Message: fmt.Sprintf("revision %d is no longer retained", revision)}
	}
	if err := r.checkRollback(ctx, c, to.Spec); err != nil {
		return err
	}
	c = r.withoutSilentHosts(ctx, c)
	missing := r.missingImages(ctx, c, to.Spec)
	if len(missing) == 0 {
		err := r.CheckVersions(ctx, c, to.Spec)
		if err != nil {
			err = r.asPartial(ctx, c, to.Spec, nil, err)
		}
		return err
	}
	return r.asPartial(ctx, c, to.Spec, missing, r.unreachable(ctx, c, revision, imagesError(to.Spec, missing)))
}

// asPartial wraps the error of a rollback in a *state.PartialRollbackError, if every service with a missing image
// or unsuitable data may stay.
func (r *Releases) asPartial(ctx context.Context, c state.Cluster, to state.Spec, missing map[string][]string, cause error) error {
	stays := map[string]string{}
	for name, s := range to.Services {
		if failures := missing[s.Container.Source()]; len(failures) > 0 && s.Hash != c.Spec.Services[name].Hash {
			stays[name] = "its earlier image is missing on " + slices.Min(failures)
		}
	}
	for name := range stays {
		if !c.MayStay(to, name) {
			return cause
		}
	}
	for {
		partial := c.WithStaying(to, stays)
		err := r.CheckVersions(ctx, c, partial)
		if err == nil {
			return &state.PartialRollbackError{Stays: stays, ChangesOthers: c.ChangesServices(partial), Err: cause}
		}
		e, ok := errors.AsType[*dbversion.Error](err)
		if !ok || stays[e.Service()] != "" || !c.MayStay(to, e.Service()) {
			return cause
		}
		stays[e.Service()] = e.Error()
	}
}

// unreachable returns the error for a revision whose images are missing.
func (r *Releases) unreachable(ctx context.Context, c state.Cluster, revision uint64, err error) error {
	var others []string
	for other := range c.Releases.Values() {
		if other.Revision == revision || other.Revision == c.Spec.Revision || other.State != state.ReleaseHealthy {
			continue
		}
		short, cancel := context.WithTimeout(ctx, rollbackCheckTimeout)
		if r.ensureImages(short, c, other.Spec) == nil {
			others = append(others, strconv.FormatUint(other.Revision, 10))
		}
		cancel()
	}
	hint := "build or load the image again; no other healthy revision has all of its images"
	if len(others) > 0 {
		hint = "these healthy revisions have all of their images: " + strings.Join(others, ", ")
	}
	return &exchange.Error{Status: http.StatusConflict, Message: fmt.Sprintf("revision %d cannot be restored: %v", revision, err), Hint: hint}
}

// pingTimeout is the time after which a host counts as silent.
const pingTimeout = 3 * time.Second

// withoutSilentHosts returns c with the hosts that do not respond marked as lost. The failure of a
// host may be the reason for a rollback, and must not prevent it. If such a host returns, it
// fetches the images when it needs them.
func (r *Releases) withoutSilentHosts(ctx context.Context, c state.Cluster) state.Cluster {
	if r.Ping == nil {
		return c
	}
	ctx, cancel := context.WithTimeout(ctx, pingTimeout)
	defer cancel()
	hosts := slices.Collect(c.Hosts.Values())
	var pings sync.WaitGroup
	for k, h := range hosts {
		pings.Go(func() {
			if h.Name != r.Host && !h.IsLost() && r.Ping(ctx, h.Peer) != nil {
				hosts[k].Lost = time.Now()
			}
		})
	}
	pings.Wait()
	for _, h := range hosts {
		c.Hosts = c.Hosts.Put(h.Name, h)
	}
	return c
}

// rollbackCheckTimeout is the timeout for checking an alternative rollback revision.
const rollbackCheckTimeout = 5 * time.Second

// withStayingServices returns the spec of a deploy without a file, in which the services that a rollback has left
// as they were still stay. The active revision's text has the definitions that they could not return to.
func withStayingServices(c state.Cluster, spec state.Spec, d exchange.Deploy) state.Spec {
	stays := map[string]string{}
	for name, why := range c.Spec.Stays {
		if _, defined := spec.Services[name]; defined && d.Text == "" && d.Images[name] == "" {
			stays[name] = why
		}
	}
	return c.WithStaying(spec, stays)
}

func paused(c state.Cluster) bool { return c.Rollout.Paused || c.Rollout.Stalled }

// resume continues the paused release, which an operator has deployed again.
func (r *Releases) resume(ctx context.Context, c state.Cluster, d exchange.Deploy) error {
	if err := r.renew(ctx, c); err != nil {
		return err
	}
	cmds := append(r.rebuild(d), state.ResumeRollout{Revision: c.Rollout.Revision, By: r.author(d), AcceptErrors: d.AcceptErrors})
	if d.NoBackup {
		for _, name := range c.Rollout.Backups {
			cmds = append(cmds, state.SkipReleaseBackup{Revision: c.Rollout.Revision, Service: name, Why: r.author(d) + " passed --no-backup"})
		}
	}
	if err := try(c, cmds...); err != nil {
		return err
	}
	return r.propose(ctx, cmds...)
}

// unrestored returns the error for a deploy that must neither repeat nor cancel the restores of the open rollback.
func unrestored(c state.Cluster) error {
	next := c.Rollout.Restores[0]
	rollback, _ := c.Releases.Get(state.ReleaseKey(c.Rollout.Revision))
	return &exchange.Error{
		Status:  http.StatusConflict,
		Message: fmt.Sprintf("revision %d is a rollback that has not restored %s from %s", c.Rollout.Revision, next.Service, next.Backup),
		Hint: fmt.Sprintf("supervisord deploy --resume restores it and discards all later writes; supervisord rollback %d keeps the current data",
			rollback.Back),
	}
}
