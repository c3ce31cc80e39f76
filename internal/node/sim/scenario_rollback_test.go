package sim

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/host/agent"
	"github.com/supervisord/supervisord/internal/host/agent/agenttest"
	"github.com/supervisord/supervisord/internal/state"
)

// This file has the operator's rollbacks, and migrations that break the earlier code. Its invariants are:
//
//   - rollback-goes-back: a rollback without a revision returns to no release that was rolled back.
//   - rollback-discards-least: a rollback with data and without a revision discards only the writes since
//     the last release that it undoes.
//   - deploys-take-turns: no deploy is rejected because of another deploy.

// lineage is what the invariants of rollbacks remember of a project.
type lineage struct {
	// rolledBack is the set of revisions that a rollback has replaced.
	rolledBack map[uint64]bool
	// undone is the start of the release that the active rollback has undone, if that release followed
	// the rollback's target directly and its changes to the data are still there.
	undone time.Time
	// deployed is the start of the last release that was not a rollback.
	deployed time.Time
	// interfered is the last time that anything but a deploy has changed the revision.
	interfered time.Time
}

// noteLineage follows a command that has changed the revision. The caller must hold the guard.
func (w *world) noteLineage(before, after state.Cluster, cmd state.Command) {
	l := &w.of(after).lineage
	l.undone = time.Time{}
	if !after.Rollout.Back {
		l.deployed = time.Now()
	}
	if set, deployed := cmd.(state.SetSpec); !deployed || set.By != operator {
		l.interfered = time.Now()
	}
	if back, ok := cmd.(state.RollBack); ok && after.Rollout.Back {
		if l.rolledBack == nil {
			l.rolledBack = map[uint64]bool{}
		}
		l.rolledBack[before.Spec.Revision] = true
		if back.To+1 == back.Revision && back.Data == nil {
			l.undone = w.of(before).releaseBegan
		}
	}
}

// rollBack returns to the default revision, or to the one that st.n counts back from the active one.
func (w *world) rollBack(st step) {
	c, revision := w.state().In(st.project), uint64(0)
	if st.n > 0 && uint64(st.n) < c.Spec.Revision {
		revision = c.Spec.Revision - uint64(st.n)
	}
	if plan.RepeatsRollback(c, revision, false, nil) {
		return
	}
	p, ok := w.chooseRollback(c, revision, false)
	w.locked(func() {
		if ok && revision == 0 && w.of(c).rolledBack[p.Target.Revision] {
			w.fail("rollback-goes-back", "a rollback of revision %d selects revision %d, which was rolled back", c.Spec.Revision, p.Target.Revision)
		}
	})
	if ok {
		w.command(c.Scoped(p.Command))
	}
}

// chooseRollback makes the choice and the checks of the API, and confirms any change of storage.
func (w *world) chooseRollback(c state.Cluster, revision uint64, withData bool) (p plan.Rollback, ok bool) {
	n := w.node()
	if n == nil {
		return p, false
	}
	p, err := plan.ChooseRollback(c, revision, withData, n.Cluster.Now())
	if err == nil {
		err = n.Releases.In(state.DeployTarget{Project: c.Scope()}).Reachable(context.Background(), p.Target.Revision)
		if partial, isPossible := p.Without(c, err); isPossible {
			p, err = partial, nil
		}
	}
	if err != nil {
		w.tracef("rollback to revision %d (with data: %v): %v", revision, withData, err)
		return p, false
	}
	p.Command.By, p.Command.Confirm = operator, confirmationOf(c.CheckChange(p.Target.Spec, nil))
	return p, true
}

// rollBackWithData runs "rollback --with-data [REVISION]", and sometimes repeats it.
func (d *dataModel) rollBackWithData(revision uint64) {
	if d.requestRollback(revision, d.intendRestores) {
		d.maybeRepeat(func() { d.requestRollback(revision, func(int) {}) })
	}
}

// requestRollback mirrors the command, which first checks that the backups can be restored. It calls intend with
// their number before it starts the rollback, and reports whether it has.
func (d *dataModel) requestRollback(revision uint64, intend func(restores int)) bool {
	var undone time.Time
	var c state.Cluster
	d.w.locked(func() { c, undone = d.w.latest, d.w.of(d.w.latest).undone })
	if plan.RepeatsRollback(c, revision, true, nil) {
		return false
	}
	if choices := plan.RollbackChoices(c); revision == 0 && len(choices) > 0 {
		// The command lists them, and the operator names a revision.
		revision = choices[len(choices)-1].Revision
	}
	p, ok := d.w.chooseRollback(c, revision, true)
	if !ok {
		d.checkNothingToRollBack(c, revision)
		return false
	}
	for _, b := range p.Backups {
		if taken := d.takenAt(b.ID); revision == 0 && !taken.IsZero() && undone.Sub(taken) > backupAge {
			d.w.fail("rollback-discards-least", "%s is %s older than the release that revision %d has undone", b.ID, undone.Sub(taken), c.Spec.Revision)
		}
		if revision == 0 {
			d.checkDefaultBackup(c, b)
		}
		if slices.Contains(p.Loads(c), state.Restore{Service: b.Service, Backup: b.ID}) {
			continue
		}
		if !d.complete(exchange.TaskOrder{Kind: state.TaskRestore, Service: b.Service, Backup: b.ID, To: state.RestoreCheck(p.Target.Revision)}) {
			return false
		}
	}
	// The API chooses again, because the data may have moved during the checks.
	if plan.RepeatsRollback(d.w.state(), p.Target.Revision, true, nil) {
		return false
	}
	if p, ok = d.w.chooseRollback(d.w.state(), p.Target.Revision, true); !ok || p.Command.Confirm != nil {
		return false
	}
	intend(len(p.Backups))
	err := d.w.propose(p.Start(d.w.state()))
	d.w.tracef("rollback with data to revision %d: %v", p.Target.Revision, err)
	return err == nil
}

func (d *dataModel) takenAt(id string) time.Time {
	defer d.lock()()
	return d.backups.stored[id].taken
}

// checkRejection checks the error of a deploy that started at the given time.
func (w *world) checkRejection(project string, began time.Time, err error) {
	w.guard.Lock()
	defer w.guard.Unlock()
	undisturbed := w.faults == 0 && laterOf(w.calmSince, w.of(w.latest.In(project)).interfered).Before(began.Add(-2*time.Second))
	if undisturbed && strings.Contains(err.Error(), "is based on revision") {
		w.fail("deploys-take-turns", "a deploy is rejected: %v", err)
	}
}

// The suffixes of a migration's image that earlier releases of the application cannot cope with.
const (
	// After breaking, they do not start.
	breaking = "-breaking"
	// After renaming, they start and fail every request.
	renaming = "-renaming"
)

// breakingStep deploys a breaking migration, and rolls it back with data.
func breakingStep(g *generator) step {
	if g.some("migrate") == "" || g.project.of("db", "x-backup.before_deploy") != "true" {
		return step{}
	}
	edit := composeKeys{"services.web.image": g.nextImage("web"), "services.migrate.image": g.nextImage("migrate") + breaking}
	return step{action: "regret", service: "web", edit: edit, settled: true}
}

// isTooOld reports whether a definition cannot start on the schema. The caller must hold the guard.
func (w *world) isTooOld(s state.Service) bool { return w.predates(s, breaking) }

// predates reports whether the schema has a later migration of a kind than a definition. The caller must hold the guard.
func (w *world) predates(s state.Service, kind string) bool {
	for m := range w.migrated {
		breaks := s.Name == "web" && m.job == "migrate" && strings.HasSuffix(m.image, kind)
		if breaks && w.firstUsed[s.Container.Image] < w.firstUsed[m.image] {
			return true
		}
	}
	return false
}

// blocksRestore reports whether a rollback with data has reason to stop the replaced instances of a service
// without successors. A stop-first worker's writes would be discarded, and no client waits for it. The caller must hold the guard.
func (w *world) blocksRestore(c state.Cluster, s state.Service) bool {
	began := w.of(c).releaseBegan
	hasFailed := w.harmed.After(began) || (w.faults > 0 && c.Rollout.Failed[s.Name] > 0)
	stuck := w.isTooOld(s) || !staysUp(s) || hasFailed || time.Since(began) >= 2*time.Minute
	return len(c.Rollout.Restores) > 0 && (stuck || (s.Update.StopFirst && !c.Spec.AnswersRequests(s.Name)))
}

func attachSchema(w *world) hooks {
	return hooks{
		behave: func(_ *simHost, l agent.Launch, b *agenttest.Behaviour) {
			w.locked(func() {
				if w.isTooOld(w.definitions[[2]string{l.Service, l.Revision}]) {
					b.AnswersAfter, b.EndsAfter, b.ExitCode, w.harmed = never, 500*time.Millisecond, 1, time.Now()
				}
			})
		},
		obstacle: func(c state.Cluster, service string) (why string) {
			w.locked(func() {
				if good, _ := lastGood(c, service); w.isTooOld(good) || w.isTooOld(serviceIn(c, service)) {
					why = "it cannot start on the schema"
				}
			})
			return why
		},
	}
}

// schemas returns the migrations that the databases have now.
func (w *world) schemas() map[schema]bool {
	w.guard.Lock()
	defer w.guard.Unlock()
	return maps.Clone(w.migrated)
}

// restoreSchemas follows a restore that a rollback has made of the database.
func (w *world) restoreSchemas(b storedBackup) {
	w.guard.Lock()
	defer w.guard.Unlock()
	maps.DeleteFunc(w.migrated, func(m schema, _ bool) bool { return m.job == "migrate" })
	maps.Copy(w.migrated, b.schemas)
}

// isReleaseRestore reports whether a task is a stage of the rollback.
func isReleaseRestore(c state.Cluster, t state.Task) bool {
	return t.Kind == state.TaskRestore && t.To == "" && slices.Contains(c.Rollout.Restores, state.Restore{Service: t.Service, Backup: t.Backup})
}
