package server

import (
	"errors"
	"fmt"
	"maps"
	"net/http"
	"reflect"
	"slices"
	"strconv"
	"time"

	"github.com/supervisord/supervisord/internal/base/suggest"
	"github.com/supervisord/supervisord/internal/decide/diff"
	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/state/wording"
	"github.com/supervisord/supervisord/supervisor/api"
)

// maxDeploy limits the size of a deploy request. It admits the largest compose
// file, 1 MiB, even if JSON turns each byte into six, or an ordinary one with 4 MiB
// of other files.
const maxDeploy = 7 << 20

func (v view) releaseData(r state.Release) *api.ReleaseData {
	data := &api.ReleaseData{}
	backups, err := plan.RollbackBackups(v.Cluster, r)
	if refusal, ok := errors.AsType[*plan.Refusal](err); ok {
		data.Obstacle = suggest.In(v.Scope(), refusal.Message+"; "+refusal.Hint)
	}
	for _, b := range backups {
		data.Backups = append(data.Backups, v.backupOf(b))
	}
	return data
}

func (v view) release(r state.Release) api.Release {
	out := api.Release{
		Revision: r.Revision, At: r.At, By: r.By, Change: r.Change, State: r.State, Why: suggest.In(v.Scope(), r.Why), Ended: r.Ended,
		Back: r.Back, InForce: r.Revision == v.Spec.Revision, Images: map[string]string{}, Rollback: v.preparedRollback(r.Rollback),
		Stays: v.newStays(r),
	}
	if out.InForce {
		out.Services, out.Progress = releaseServices(v.Cluster), v.releaseProgress()
	}
	if before, ok := v.Releases.Get(state.ReleaseKey(r.Revision - 1)); ok || r.Revision == 1 {
		out.Summary = wording.Revision(before.Spec, r.Spec)
	}
	for name, s := range r.Spec.Services {
		out.Images[name] = s.Container.Image
	}
	return out
}

func (s *server) releases(r *http.Request) (any, error) {
	v := s.view(r)
	body := api.Releases{Releases: []api.Release{}}
	for r := range v.Releases.Values() {
		body.Releases = append(body.Releases, v.release(r))
	}
	slices.Reverse(body.Releases)
	return body, nil
}

func (s *server) pulls(r *http.Request) (any, error) {
	c := s.current(r)
	who := callerOf(r)
	hidden := func(p api.ImagePull) bool {
		return who.limited() && !uploadedFor(who.project, p.Image) && !usesImage(c, p.Image)
	}
	body := api.Pulls{Pulls: slices.DeleteFunc(slices.Clone(s.backend.AllPulls(r.Context())), hidden)}
	for _, turn := range plan.DeployQueue(c) {
		if turn.Awaits != "" {
			body.Waiting = append(body.Waiting, fmt.Sprintf("%s is waiting for %s", turn.Lock.Owner, turn.Awaits))
		} else {
			body.Waiting = append(body.Waiting, backupWaits(c, turn, s.Now())...)
		}
	}
	return body, nil
}

// backupWaits describes what holds up the backups that a deploy has yet to start. The state does not
// record whether the deploy skips them.
func backupWaits(c state.Cluster, turn plan.DeployTurn, now time.Time) (all []string) {
	isOwn := func(before uint64, id string) bool { return before != 0 && state.BackupIndex(id) > turn.Lock.Token }
	isTaken := func(b state.BackupRecord) bool { return isOwn(b.Before, b.ID) && b.Before > c.Spec.Revision }
	for _, name := range c.Spec.BackedUp() {
		if !c.Spec.BackupOf(name).BeforeDeploy || slices.ContainsFunc(slices.Collect(c.BackupsOf(name)), isTaken) {
			continue
		}
		backup := state.Task{Kind: state.TaskBackup, Service: name, Host: plan.ServingHost(c, name)}
		b, blocked := c.BlockerOf(now, c.TaskOperations(backup)...)
		if blocked && !isOwn(b.Task.Before, b.Task.Backup) && !b.Task.IsScheduledRestoreTest() {
			all = append(all, fmt.Sprintf("a backup of %s before a deploy must wait for %s to finish", name, b.Phrase()))
		}
	}
	return all
}

func noRevision(text string) error {
	return &api.Error{Status: http.StatusNotFound, Message: fmt.Sprintf("revision %s not found", text), Hint: "run supervisord revisions to list the retained revisions"}
}

func (s *server) oneRelease(r *http.Request) (any, error) {
	text := r.PathValue("revision")
	n, err := strconv.ParseUint(text, 10, 64)
	if err != nil {
		return nil, invalid("revision %q: expected a number", text)
	}
	v := s.view(r)
	found, ok := v.Releases.Get(state.ReleaseKey(n))
	if !ok {
		return nil, noRevision(text)
	}
	out := v.release(found)
	out.Text, out.Data = found.Spec.Source, v.releaseData(found)
	return out, nil
}

// deploy applies a compose file and responds once the change is committed.
func (s *server) deploy(r *http.Request) (any, error) {
	body, deployer, err := s.readDeploy(r)
	if err != nil {
		return nil, err
	}
	c := s.current(r)
	if share := body.Canary; share != 0 && !(share > 0 && share <= state.MaxCanaryShare) {
		return nil, invalid("canary %v: expected a fraction above 0 and at most %v", share, state.MaxCanaryShare)
	}
	s.Log.InfoContext(r.Context(), "deploy requested", "project", c.Scope(), "by", body.By, "images", body.Images, "canary", body.Canary)
	done, err := deployer.Deploy(r.Context(), body)
	if err != nil {
		return nil, notCommitted(err)
	}
	if done.Base != nil {
		c = *done.Base
	}
	v := s.view(r)
	found, _ := v.Releases.Get(state.ReleaseKey(done.Revision))
	d := api.Deployed{Release: v.release(found), Unchanged: done.Revision == c.Spec.Revision, Warnings: done.Warnings, LastEvent: c.LastEvent}
	d.Warnings = warningsIn(v.Scope(), slices.Concat(d.Warnings, v.RetentionWarnings(c.Spec, v.now), diff.PoolWarnings(c, v.Spec)))
	if d.Rescaled = state.Rescaled(c.Spec, found.Spec); d.Unchanged {
		d.Rescaled = nil
	}
	if body.Canary > 0 && v.Canary.ID != c.Canary.ID {
		d.Canary = v.canary()
		d.Unchanged = false
		found.Spec = v.Canary.Spec
	}
	change := state.ChangedInputs(c.Spec, found.Spec)
	d.Variables = change.Variables
	d.Files = change.Files
	return d, nil
}

// newStays returns the services that a release has left as they were, unless the revision that it restores had that definition.
func (v view) newStays(r state.Release) map[string]string {
	target, _ := v.Releases.Get(state.ReleaseKey(r.Back))
	stays := maps.Clone(r.Spec.Stays)
	maps.DeleteFunc(stays, func(name, _ string) bool { return target.Spec.Services[name].Hash == r.Spec.Services[name].Hash })
	return stays
}

func (v view) releaseProgress() (all []api.ReleaseProgress) {
	for _, name := range v.Rollout.Services {
		p, _ := v.Progress.Get(name)
		all = append(all, api.ReleaseProgress{Service: name, Stage: p.Stage, Since: p.Since, Waiting: v.pending(name)})
	}
	for _, r := range v.Rollout.Restores {
		if !v.Rollout.Of(r.Service) {
			all = append(all, api.ReleaseProgress{Service: r.Service, Since: v.Rollout.Began, Waiting: v.pending(r.Service)})
		}
	}
	return all
}

// releaseServices returns the sorted names of the services that the active release adds,
// removes, changes or runs again.
func releaseServices(c state.Cluster) []string {
	names := append([]string{}, c.Rollout.Services...)
	before, _ := c.Releases.Get(state.ReleaseKey(c.Spec.Revision - 1))
	now, _ := c.Releases.Get(state.ReleaseKey(c.Spec.Revision))
	for name := range before.Spec.Services {
		if _, kept := now.Spec.Services[name]; !kept {
			names = append(names, name)
		}
	}
	for name, s := range now.Spec.Services {
		old := before.Spec.Services[name]
		if s.Hash != old.Hash || s.Replicas != old.Replicas || !reflect.DeepEqual(s.Ingress, old.Ingress) || !reflect.DeepEqual(s.Autoscale, old.Autoscale) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}
