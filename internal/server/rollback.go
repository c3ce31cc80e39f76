package server

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/supervisord/supervisord/internal/decide/dbversion"
	"github.com/supervisord/supervisord/internal/decide/diff"
	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/supervisor/api"
)

func rollbackPlanParams() []param {
	return []param{
		{"revision", paramInt, "The revision to roll back to. The default is that of POST /v1/rollback"},
		{"with_data", paramBool, "Also restore the revision's data"},
		{"backups", paramString, "With with_data, the comma-separated IDs of the backups to restore instead"},
	}
}

// repeatedRollback returns the active release if that is the requested rollback.
func repeatedRollback(r *http.Request, c state.Cluster, want api.Rollback) (state.Release, bool) {
	active, _ := c.Releases.Get(state.ReleaseKey(c.Spec.Revision))
	completesPartial := len(c.Spec.Stays) > 0 && (want.NoVersionCheck || want.Confirm != nil) && !want.WithData
	isValid := mayRollBack(r, want) == nil && (want.WithData || want.Data == nil)
	return active, isValid && !completesPartial && plan.RepeatsRollback(c, want.Revision, want.WithData, want.BackupIDs())
}

// mayRollBack rejects a rollback with data by a project token, which may roll back but not restore backups.
func mayRollBack(r *http.Request, want api.Rollback) error {
	if who := callerOf(r); want.WithData && who.limited() && !who.has(needsAdmin) {
		return who.outOfScope(needsClusterToken)
	}
	return nil
}

func (s *server) chooseRollback(r *http.Request, c state.Cluster, want api.Rollback) (p plan.Rollback, err error) {
	if err := mayRollBack(r, want); err != nil {
		return p, err
	}
	switch {
	case want.Active != 0 && want.Active != c.Spec.Revision:
		return p, &api.Error{
			Status: http.StatusConflict, Hint: "check supervisord revisions, and repeat the command",
			Message: fmt.Sprintf("nothing was changed: revision %d has replaced revision %d in the meantime", c.Spec.Revision, want.Active),
		}
	case want.WithData:
		p, err = plan.ChooseRollbackWithData(c, want.Revision, want.BackupIDs(), s.Now())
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
		return p, &api.Error{Status: http.StatusNotFound, Message: refusal.Message, Hint: refusal.Hint}
	case want.WithData:
		return p, &api.Error{Status: http.StatusConflict, Message: "nothing was changed: " + refusal.Message, Hint: refusal.Hint}
	}
	return p, &api.Error{Status: http.StatusConflict, Message: refusal.Message, Hint: refusal.Hint}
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
	want := api.Rollback{Revision: revision, WithData: withData}
	if query := r.URL.Query(); query.Has("backups") {
		want.Data = &api.RollbackBackups{Backups: strings.Split(query.Get("backups"), ",")}
	}
	if active, isRepeated := repeatedRollback(r, s.current(r), want); isRepeated {
		return api.RollbackPlan{Revision: active.Back, Active: active.Revision, Repeated: true}, nil
	}
	p, err := s.chooseRollback(r, s.current(r), want)
	if err != nil {
		return nil, err
	}
	body := api.RollbackPlan{
		Revision: p.Target.Revision, Active: p.Command.Revision, Migrates: p.Migrates, DiscardedHours: p.Discards.Hours(),
		Warnings: warningsIn(v.Scope(), p.Warnings),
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
	var body api.Rollback
	if err := readBody(r, &body); err != nil {
		return nil, err
	}
	c := s.current(r)
	if active, isRepeated := repeatedRollback(r, c, body); isRepeated {
		isDone := active.State == state.ReleaseHealthy
		return api.Deployed{Release: s.view(r).release(active), Repeated: true, Unchanged: isDone, LastEvent: c.LastEvent}, nil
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
		return nil, &api.Error{Status: http.StatusConflict, Message: err.Error()}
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
		return nil, &api.Error{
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
	return api.Deployed{
		Release: v.release(found), LastEvent: c.LastEvent, Variables: change.Variables, Files: change.Files,
		Warnings: warningsIn(v.Scope(), slices.Concat(p.Warnings, v.RetentionWarnings(c.Spec, v.now), diff.PoolWarnings(c, v.Spec))),
	}, nil
}
