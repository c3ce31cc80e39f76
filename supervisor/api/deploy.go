package api

import (
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/supervisord/supervisord/internal/base/suggest"
	"github.com/supervisord/supervisord/internal/decide/diff"
	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/state/wording"
)

// maxDeploy limits the size of a deploy request. It admits the largest compose
// file, 1 MiB, even if JSON turns each byte into six, or an ordinary one with 4 MiB
// of other files.
const maxDeploy = 7 << 20

// Deployed is the response to POST /v1/deploy and POST /v1/rollback. It is sent
// before the rollout starts.
type Deployed struct {
	Release Release `json:"release"`
	// Unchanged reports that the requested configuration is already active.
	Unchanged bool `json:"unchanged,omitempty"`
	// Repeated reports that Release is the requested rollback, which an earlier request has started.
	Repeated bool `json:"repeated,omitempty"`
	// Warnings point out where the compose file may not behave as its author
	// expects.
	Warnings []string `json:"warnings,omitempty"`
	// Canary is the canary that was started, if one was requested. In that
	// case, Release is the active release.
	Canary *Canary `json:"canary,omitempty"`
	// Rescaled lists the services whose scaling settings changed. If enough
	// history is recorded, an event reports what the new settings would have
	// changed over the last 24 hours.
	Rescaled []string `json:"rescaled,omitempty"`
	// Variables and Files name the project's variables and files that differ from the
	// previous revision.
	Variables []string `json:"variables,omitempty"`
	Files     []string `json:"files,omitempty"`
	// LastEvent is the sequence number of the last event before the release
	// started. Later events belong to this release.
	LastEvent uint64 `json:"last_event"`
}

// Releases is the response to GET /v1/revisions, sorted newest first.
type Releases struct {
	Releases []Release `json:"releases"`
}

// Release describes one revision of the compose file and the outcome of its
// deployment.
type Release struct {
	Revision uint64    `json:"revision"`
	At       time.Time `json:"at"`
	By       string    `json:"by"`
	Change   string    `json:"change"`
	// Summary names the images and settings that differ from the previous revision. It is
	// omitted if that revision is no longer retained.
	Summary string `json:"summary,omitempty"`
	// State is "rolling", "healthy", "failed", "paused" or "superseded". Why is
	// the reason for a failure or pause.
	State state.ReleaseState `json:"state"`
	Why   string             `json:"why,omitempty"`
	Ended time.Time          `json:"ended,omitzero"`
	// InForce reports whether this is the active revision. For a rollback, Back
	// is the revision that it restores.
	InForce bool   `json:"in_force"`
	Back    uint64 `json:"back,omitempty"`
	// Stays maps each service that a rollback has left as it was to the reason.
	Stays map[string]string `json:"stays,omitempty"`
	// Images maps service name to image.
	Images map[string]string `json:"images"`
	// Services lists the services that the release adds, removes, changes or runs again.
	// It is set only for the active revision.
	Services []string `json:"services,omitzero"`
	// Progress lists the stage of each service that the release is updating. It is set only
	// while the release is open.
	Progress []ReleaseProgress `json:"progress,omitempty"`
	// Rollback is the last rollback with data that was requested while this revision was active.
	Rollback *PreparedRollback `json:"rollback,omitempty"`
	// Text is the compose file. It is set only in the response to GET
	// /v1/revisions/{n}.
	Text string `json:"text,omitempty"`
	// Data is what a rollback with data to this revision restores. Like Text, it is set only
	// in the response for one revision.
	Data *ReleaseData `json:"data,omitempty"`
}

// ReleaseData holds the backups that were taken when a revision was replaced.
type ReleaseData struct {
	// Backups are in the order in which to restore them.
	Backups []Backup `json:"backups,omitempty"`
	// Obstacle is the reason if the revision's data cannot be restored.
	Obstacle string `json:"obstacle,omitempty"`
}

func (v view) releaseData(r state.Release) *ReleaseData {
	data := &ReleaseData{}
	backups, err := plan.RollbackBackups(v.Cluster, r)
	if refusal, ok := errors.AsType[*plan.Refusal](err); ok {
		data.Obstacle = suggest.In(v.Scope(), refusal.Message+"; "+refusal.Hint)
	}
	for _, b := range backups {
		data.Backups = append(data.Backups, v.backupOf(b))
	}
	return data
}

func (v view) release(r state.Release) Release {
	out := Release{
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
	body := Releases{Releases: []Release{}}
	for r := range v.Releases.Values() {
		body.Releases = append(body.Releases, v.release(r))
	}
	slices.Reverse(body.Releases)
	return body, nil
}

// Pulls is the response to GET /v1/pulls. It lists the image pulls that are in
// progress or have just finished.
type Pulls struct {
	Pulls []ImagePull `json:"pulls"`
	// Waiting describes each deploy of the project that is waiting for its turn, in order. It starts with
	// the operations that hold up the first deploy's backups.
	Waiting []string `json:"waiting,omitempty"`
}

func (s *server) pulls(r *http.Request) (any, error) {
	c := s.current(r)
	who := callerOf(r)
	hidden := func(p ImagePull) bool {
		return who.limited() && !uploadedFor(who.project, p.Image) && !usesImage(c, p.Image)
	}
	body := Pulls{Pulls: slices.DeleteFunc(slices.Clone(s.backend.AllPulls(r.Context())), hidden)}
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
	return &Error{Status: http.StatusNotFound, Message: fmt.Sprintf("revision %s not found", text), Hint: "run supervisord revisions to list the retained revisions"}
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
	d := Deployed{Release: v.release(found), Unchanged: done.Revision == c.Spec.Revision, Warnings: done.Warnings, LastEvent: c.LastEvent}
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
