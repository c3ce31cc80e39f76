package api

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/supervisord/supervisord/internal/decide/dbversion"
	"github.com/supervisord/supervisord/internal/decide/diff"
	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/state"
)

// Rollback is the body of POST /v1/rollback.
type Rollback struct {
	// Revision is the revision to roll back to. Zero selects the last healthy
	// revision before the active one that has not been rolled back.
	Revision uint64 `json:"revision,omitempty"`
	By       string `json:"by,omitempty"`
	// Confirm confirms a change of storage or project, which is rejected otherwise.
	Confirm *state.Confirmation `json:"confirm,omitempty"`
	// NoVersionCheck allows a database image that seems unable to open its data.
	NoVersionCheck bool `json:"no_version_check,omitempty"`
	// Readmit confirms that the revision lets in users, addresses or credentials that a later one has locked out.
	Readmit bool `json:"readmit,omitempty"`
	// WithData also restores the backups that were taken when the revision was replaced. If the
	// active release is a rollback, its target is then the default revision.
	WithData bool `json:"with_data,omitempty"`
	// Detach responds before the backups are loaded. The response then has the active release, with
	// the rollback in Release.Rollback. Set it only if RollbackPlan.LoadsFirst is not empty.
	Detach bool `json:"detach,omitempty"`
	// Data selects other backups for WithData.
	Data *RollbackBackups `json:"data,omitempty"`
	// Active, if set, rejects the request unless that revision is still active.
	Active uint64 `json:"active,omitempty"`
}

// RollbackBackups selects the data of a rollback separately from its revision.
type RollbackBackups struct {
	// Backups lists at most one backup ID for each service. Any other service gets its backup
	// from the same deploy.
	Backups []string `json:"backups"`
}

func (r Rollback) backups() []string {
	if r.Data == nil {
		return nil
	}
	return r.Data.Backups
}

// RollbackPlan is the response to GET /v1/rollback/plan.
type RollbackPlan struct {
	// Revision is the revision to roll back to.
	Revision uint64 `json:"revision"`
	// Active is the revision that the plan replaces. It is omitted by a daemon that supports neither
	// Rollback.Active nor Rollback.Data.
	Active uint64 `json:"active,omitempty"`
	// Migrates reports whether the revision's jobs run, because the data lacks their effect.
	Migrates bool `json:"migrates,omitempty"`
	// Backups are in the order in which they are restored. DiscardedHours is the age of the oldest,
	// and so the period whose writes are discarded.
	Backups        []Backup `json:"backups,omitempty"`
	DiscardedHours float64  `json:"discarded_hours,omitempty"`
	// LoadsFirst lists the IDs of the backups that are loaded and checked before the revision changes.
	LoadsFirst []string `json:"loads_first,omitempty"`
	// ClientRestores reports that some hosts do not support Rollback.WithData yet. The client must
	// then restore the backups after the rollback.
	ClientRestores bool     `json:"client_restores,omitempty"`
	Warnings       []string `json:"warnings,omitempty"`
	// Repeated reports that the active revision is this rollback. A request then starts nothing.
	Repeated bool `json:"repeated,omitempty"`
}

// PlanRollback returns what a rollback would restore. An older daemon responds with ErrNotFound.
func (c *Client) PlanRollback(ctx context.Context, r Rollback) (RollbackPlan, error) {
	query := url.Values{"revision": {strconv.FormatUint(r.Revision, 10)}, "with_data": {strconv.FormatBool(r.WithData)}}
	if ids := r.backups(); len(ids) > 0 {
		query.Set("backups", strings.Join(ids, ","))
	}
	return get[RollbackPlan](ctx, c, "v1/rollback/plan", query)
}

func rollbackPlanParams() []param {
	return []param{
		{"revision", paramInt, "The revision to roll back to. The default is that of POST /v1/rollback"},
		{"with_data", paramBool, "Also restore the revision's data"},
		{"backups", paramString, "With with_data, the comma-separated IDs of the backups to restore instead"},
	}
}

// repeatedRollback returns the active release if that is the requested rollback.
func repeatedRollback(r *http.Request, c state.Cluster, want Rollback) (state.Release, bool) {
	active, _ := c.Releases.Get(state.ReleaseKey(c.Spec.Revision))
	completesPartial := len(c.Spec.Stays) > 0 && (want.NoVersionCheck || want.Confirm != nil) && !want.WithData
	isValid := mayRollBack(r, want) == nil && (want.WithData || want.Data == nil)
	return active, isValid && !completesPartial && plan.RepeatsRollback(c, want.Revision, want.WithData, want.backups())
}

// mayRollBack rejects a rollback with data by a project token, which may roll back but not restore backups.
func mayRollBack(r *http.Request, want Rollback) error {
	if who := callerOf(r); want.WithData && who.limited() && !who.has(needsAdmin) {
		return who.outOfScope(needsClusterToken)
	}
	return nil
}

func (s *server) chooseRollback(r *http.Request, c state.Cluster, want Rollback) (p plan.Rollback, err error) {
	if err := mayRollBack(r, want); err != nil {
		return p, err
	}
	switch {
	case want.Active != 0 && want.Active != c.Spec.Revision:
		return p, &Error{
			Status: http.StatusConflict, Hint: "check supervisord revisions, and repeat the command",
			Message: fmt.Sprintf("nothing was changed: revision %d has replaced revision %d in the meantime", c.Spec.Revision, want.Active),
		}
	case want.WithData:
		p, err = plan.ChooseRollbackWithData(c, want.Revision, want.backups(), s.Now())
	case want.Data != nil:
		return p, invalid("a choice of backups requires with_data")
	default:
		p, err = plan.ChooseRollback(c, want.Revision, false, s.Now())
	}
	refusal, refused := errors.AsType[*plan.Refusal](err)
	switch {
	case !refused:
		return p, err
	case refusal.Reason == plan.RefusalUnknown:
		return p, &Error{Status: http.StatusNotFound, Message: refusal.Message, Hint: refusal.Hint}
	case want.WithData:
		return p, &Error{Status: http.StatusConflict, Message: "nothing was changed: " + refusal.Message, Hint: refusal.Hint}
	}
	return p, &Error{Status: http.StatusConflict, Message: refusal.Message, Hint: refusal.Hint}
}

func (s *server) rollbackPlan(r *http.Request) (any, error) {
	revision, err := uintParam(r, "revision", 0)
	if err != nil {
		return nil, err
	}
	withData, err := boolParam(r, "with_data")
	if err != nil {
		return nil, err
	}
	v := s.view(r)
	want := Rollback{Revision: revision, WithData: withData}
	if query := r.URL.Query(); query.Has("backups") {
		want.Data = &RollbackBackups{Backups: strings.Split(query.Get("backups"), ",")}
	}
	if active, isRepeated := repeatedRollback(r, s.current(r), want); isRepeated {
		return RollbackPlan{Revision: active.Back, Active: active.Revision, Repeated: true}, nil
	}
	p, err := s.chooseRollback(r, s.current(r), want)
	if err != nil {
		return nil, err
	}
	body := RollbackPlan{
		Revision: p.Target.Revision, Active: p.Command.Revision, Migrates: p.Migrates, DiscardedHours: p.Discards.Hours(),
		Warnings:       warningsIn(v.Scope(), p.Warnings),
		ClientRestores: withData && v.CanPropose(p.Command) != nil,
	}
	for _, b := range p.Backups {
		body.Backups = append(body.Backups, v.backupOf(b))
	}
	for _, load := range p.Loads(s.current(r)) {
		body.LoadsFirst = append(body.LoadsFirst, load.Backup)
	}
	return body, nil
}

// rollback restores an earlier revision. It does not wait for deploys in progress.
func (s *server) rollback(r *http.Request) (any, error) {
	var body Rollback
	if err := readBody(r, &body); err != nil {
		return nil, err
	}
	c := s.current(r)
	if active, isRepeated := repeatedRollback(r, c, body); isRepeated {
		isDone := active.State == state.ReleaseHealthy
		return Deployed{Release: s.view(r).release(active), Repeated: true, Unchanged: isDone, LastEvent: c.LastEvent}, nil
	}
	p, err := s.chooseRollback(r, c, body)
	if err != nil {
		return nil, err
	}
	target := p.Target
	if body.Confirm, err = confirmation(c, body.Confirm, &target.Spec); err != nil {
		return nil, err
	}
	s.Log.InfoContext(r.Context(), "rollback requested", "project", c.Scope(), "to", target.Revision,
		"with_data", body.WithData, "by", body.By)
	if err := c.CheckGroups(target.Spec); err != nil {
		return nil, &Error{Status: http.StatusConflict, Message: err.Error()}
	}
	if e := c.CheckChange(target.Spec, body.Confirm); e != nil {
		return nil, unconfirmed(e)
	}
	deployer, err := s.deployer(r, state.ProjectOptions{})
	if err != nil {
		return nil, err
	}
	err = deployer.Reachable(r.Context(), target.Revision)
	if _, version := errors.AsType[*dbversion.Error](err); err != nil && !(version && body.NoVersionCheck) {
		var isPossible bool
		if p, isPossible = p.Without(c, err); !isPossible {
			return nil, notCommitted(err)
		}
	}
	if all := c.Readmissions(p.Target.Spec); len(all) > 0 && !body.Readmit {
		return nil, &Error{
			Status: http.StatusConflict, Message: fmt.Sprintf("revision %d would open what was closed since: %s", target.Revision, strings.Join(all, "; ")),
			Hint: "nothing was changed; to go back only to the earlier code, deploy its image; to go back entirely, add --readmit",
		}
	}
	p.Warnings = append(p.Warnings, dbversion.Warnings(c, p.Target.Spec)...)
	p.Command.By = body.By
	p.Command.Confirm = body.Confirm
	revision, err := s.startRollback(r, c, p, body.Detach)
	if err != nil {
		return nil, err
	}
	v := s.view(r)
	found, _ := v.Releases.Get(state.ReleaseKey(revision))
	change := state.ChangedInputs(c.Spec, c.WithActiveCredentials(target.Spec))
	return Deployed{
		Release: v.release(found), LastEvent: c.LastEvent, Variables: change.Variables, Files: change.Files,
		Warnings: warningsIn(v.Scope(), slices.Concat(p.Warnings, v.RetentionWarnings(c.Spec, v.now), diff.PoolWarnings(c, v.Spec))),
	}, nil
}
