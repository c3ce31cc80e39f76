package sim

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/state/stateformat"
)

// backupModel holds the contents of backups, and what the invariants of backups compare them with.
type backupModel struct {
	stored map[string]storedBackup
	// unexpired maps the backups that are about to be pruned to a revision that keeps them.
	unexpired map[string]uint64
	// policies maps a service to the revisions that have had backups of it, and these to their keep.
	policies map[string]map[uint64]keepPolicy
	// overruled is set if an operator has replaced or given up data since the last rollback started.
	overruled bool
	// dumps holds the dumps and their restores that are in progress by task ID.
	dumps map[string]state.Task
	// loaded is the set of the IDs of the tasks that have replaced a database with a dump.
	loaded map[string]bool
	// left maps a revision to the data that it had when the next one replaced it.
	left map[uint64]*revisionData
	// recovered maps a lost host to the writes that recoveries of its services have brought back.
	recovered map[string]writeSet
}

// revisionData is the backed-up data of each service at one moment.
type revisionData struct {
	at    time.Time
	index uint64
	// exempt is set if the next revision needs no backup: it is a rollback, changes no service, or
	// has skipped the backup.
	exempt bool
	// postponed is set if a database was down, so that the next revision had to start it before its backup.
	postponed bool
	// promoted is set if the next revision was a canary, whose backup is from its start.
	promoted bool
	spec     state.Spec
	services map[string]writeSet
}

func newBackupModel() backupModel {
	return backupModel{
		stored: map[string]storedBackup{}, unexpired: map[string]uint64{}, policies: map[string]map[uint64]keepPolicy{},
		left: map[uint64]*revisionData{}, recovered: map[string]writeSet{}, dumps: map[string]state.Task{}, loaded: map[string]bool{},
	}
}

// storedBackup is the content of a backup.
type storedBackup struct {
	id string
	// taken is the true time of the backup, and dated is the cluster time of that moment.
	taken, dated time.Time
	places       []restoredPlace
	// ofDatabase is set unless the backup has files.
	ofDatabase bool
	// store has the backup if it is in a bucket. deleted is set if a fault has removed it.
	store   string
	deleted bool
	// promised holds the writes that counted as covered by the backup when it started.
	promised writeSet
	schemas  map[schema]bool
}

func (b storedBackup) misdated() bool { return b.dated.Sub(b.taken).Abs() > 2*state.MaxSkew }

func (b storedBackup) contents() (all writeSet) {
	for _, p := range b.places {
		all = all.union(p.files.contents(""))
	}
	return all
}

// assign mirrors restorationOf in package tasks: it matches the backup's places to mounts by
// source, and otherwise by target.
func (b storedBackup) assign(mounts []state.Mount) (all []restoredPlace) {
	for _, p := range b.places {
		at := slices.IndexFunc(mounts, func(m state.Mount) bool { return m.Source == p.mount.Source })
		if at < 0 {
			at = slices.IndexFunc(mounts, func(m state.Mount) bool {
				hasOwn := slices.ContainsFunc(b.places, func(o restoredPlace) bool { return o.mount.Source == m.Source })
				return m.Target == p.mount.Target && !hasOwn
			})
		}
		if at >= 0 && !slices.ContainsFunc(all, func(o restoredPlace) bool { return o.mount == mounts[at] }) {
			all = append(all, restoredPlace{mounts[at], p.files})
		}
	}
	return all
}

// countedAsBackedUp returns the data that status reports as covered by the backups of owner.
func (d *dataModel) countedAsBackedUp(cluster state.Cluster, owner string) (all writeSet) {
	spec := cluster.Spec
	for _, c := range d.claims {
		dumped := c.service == owner && spec.BackupOf(owner).OfDatabase() &&
			!slices.Contains(cluster.Unprotected(owner), c.mount.Place()) && cluster.BackedUpBy(owner, c.mount) == ""
		if c.heldIn(spec.Services[c.service].Container.Mounts) && (dumped || cluster.BackedUpBy(c.service, c.mount) == owner) {
			all = all.union(c.writes)
		}
	}
	for _, c := range d.claims {
		// A recovery of files leaves the directory of a database to the recovery from its own dumps.
		isElsewhere := cluster.HomeOf(spec.Services[c.service]) != cluster.HomeOf(spec.Services[owner])
		if isElsewhere && spec.BackupOf(c.service).OfDatabase() {
			all = all.without(c.writes)
		}
	}
	return all.without(d.givenUp)
}

// finishTask follows a task that has ended.
func (d *dataModel) finishTask(before state.Cluster, id string) {
	result, _ := d.cluster.TaskResultOf(id)
	h := d.hosts[result.Host]
	d.checkFailedRestore(id)
	if result.Kind == state.TaskRecover || (result.Kind == state.TaskRestore && result.To == "" && !isReleaseRestore(before, result.Task)) {
		d.backups.overruled = true
		d.checkRestoredSchema(result)
	}
	switch {
	case result.Kind == state.TaskBackup && result.Error == "":
		b := d.backups.stored[result.Backup]
		if lacks := b.promised.without(b.contents()); lacks.count() > 0 {
			d.fail("backed-up", "backup %s has succeeded without %s", result.Backup, d.describe(lacks))
		}
	case result.Kind == state.TaskRecover && result.Error == "":
		d.supersede(before, result.Task)
	case result.Kind == state.TaskRecover && h.notes[id] != nil:
		// Runner.settleMoves removes the partial copy.
		h.clear(h.notes[id].reserved)
	}
}

// supersede gives up what a recovered service had on its lost host, except for the writes in the
// backups that were restored. Only --empty gives up those too.
func (d *dataModel) supersede(before state.Cluster, t state.Task) {
	var restored, had writeSet
	b := d.backups.stored[t.Backup]
	for _, p := range b.assign(before.Spec.BackedUpStorage(t.Service)) {
		restored = restored.union(p.files.contents(""))
	}
	if b.ofDatabase {
		// The recovery of another service may have given up these rows with its files.
		restored = b.contents()
		d.givenUp = d.givenUp.without(restored)
	}
	d.backups.recovered[t.Source] = d.backups.recovered[t.Source].union(restored)
	if !t.Empty || before.RecoverableByOwners(t.Service) {
		restored = d.backups.recovered[t.Source]
	}
	for _, c := range d.claims {
		if c.service == t.Service {
			had = had.union(c.writes)
		}
	}
	if source := d.hosts[t.Source]; source != nil {
		for _, m := range before.Spec.DataOf(t.Service) {
			had = had.union(source.contents(m))
			source.giveUpUnmounted(m)
		}
	}
	d.giveUp(had.without(restored))
}

// lockTables records that a dump holds its locks, and returns the function that releases them.
func (d *dataModel) lockTables(t state.Task) (release func()) {
	defer d.lock()()
	d.backups.dumps[t.ID] = t
	d.checkDumps()
	return func() {
		defer d.lock()()
		delete(d.backups.dumps, t.ID)
	}
}

// checkDumps checks that no migration queues behind a dump, which would block every query of its tables.
func (d *dataModel) checkDumps() {
	for _, t := range d.backups.dumps {
		for _, k := range d.running() {
			job, _ := d.cluster.Instances.Get(k.launch.Instance)
			uses := slices.ContainsFunc(k.service.DependsOn, func(on state.Dependency) bool { return on.Service == t.Service })
			// A migration that hangs does not stop the backups.
			hangs := t.Began.Sub(job.PlacedAt) >= time.Hour
			if !uses || !isMigration(k.service) || !job.Active() || hangs {
				continue
			}
			d.fail("dumps-take-turns", "%s runs together with the %s %s", job.ID, t.Kind, t.ID)
		}
	}
}

// backedUpData returns what a service has in the storage that its backups in spec cover.
func (d *dataModel) backedUpData(spec state.Spec, service string) (all writeSet) {
	places := spec.BackedUpStorage(service)
	if !spec.BackupOf(service).SwapsStorage() {
		places = []state.Mount{mountAt(spec.Services[service].Container.Mounts, postgresDirectory)}
	}
	home, _ := d.cluster.Homes.Get(service)
	for _, m := range places {
		if h := d.hosts[home.Host]; h != nil {
			all = all.union(h.contents(m))
		}
	}
	return all
}

// leaveRevision records the data of a revision that is no longer active.
func (d *dataModel) leaveRevision(c state.Cluster, by state.Command) {
	if d.notePolicy(c); c.Scope() != "" {
		return // only the main project is rolled back with data
	}
	d.backups.overruled = false
	rollback := d.cluster.Rollout.Back
	_, promoted := by.(state.Promote)
	left := &revisionData{
		at: time.Now(), index: d.cluster.Index, exempt: rollback || len(d.cluster.Rollout.Services) == 0, promoted: promoted,
		spec: c.Spec, services: map[string]writeSet{},
	}
	for _, service := range c.Spec.BackedUp() {
		left.services[service] = d.backedUpData(c.Spec, service)
	}
	d.backups.left[c.Spec.Revision] = left
}

// backupAge is how much older than a deploy the backup before it may be.
const backupAge = time.Minute

// checkRolledBackData checks that a rollback with data that has become healthy has the data of its target.
func (d *dataModel) checkRolledBackData(revision uint64) {
	r, _ := d.cluster.Releases.Get(state.ReleaseKey(revision))
	target, retained := d.cluster.Releases.Get(state.ReleaseKey(r.Back))
	if !r.WithData || !retained || d.backups.overruled {
		return
	}
	for service := range d.backups.left[target.Revision].services {
		d.checkDataOf(target, service, d.backedUpData(target.Spec, service), writeSet{})
	}
}

// checkBackedUpFirst checks a container of the active revision that is about to change the data of a service.
func (d *dataModel) checkBackedUpFirst(service string, k *dataContainer) {
	left := d.backups.left[d.cluster.Spec.Revision-1]
	policy := d.cluster.Spec.BackupOf(service)
	if left == nil || left.exempt || left.promoted || k.placed < left.index || left.services[service].count() == 0 ||
		policy == nil || left.spec.Services[k.launch.Service].Container.Image == k.launch.Spec.Image {
		return
	}
	migrates := k.service.Once() && !k.service.Scheduled()
	byDefault := migrates && !policy.NotBeforeDeploy && policy.Continuous == nil && d.cluster.Supports(stateformat.SafeDefaults)
	requested := left.spec.BackupOf(service).BeforeDeploy && (migrates || !left.postponed)
	if !byDefault && !requested {
		return
	}
	for _, b := range d.backups.stored {
		if state.BackupIndex(b.id) > 0 && strings.HasPrefix(b.id, service+"-") && left.at.Sub(b.taken) < backupAge {
			return
		}
	}
	d.fail("backed-up-first", "%s changes the data of %s, which has no backup from before revision %d", k.launch.Instance, service, d.cluster.Spec.Revision)
}

func (d *dataModel) checkOffersNow() {
	defer d.lock()()
	d.checkOffers()
}

// checkOffers checks the backups that a rollback with data would restore now, for each revision.
func (d *dataModel) checkOffers() {
	for r := range d.cluster.Releases.Values() {
		if r.State != state.ReleaseHealthy || r.Revision == d.cluster.Spec.Revision {
			continue
		}
		data, err := plan.RollbackBackups(d.cluster, r)
		if err != nil {
			continue
		}
		for _, b := range data {
			if stored, exists := d.backups.stored[b.ID]; exists {
				// An operator may have replaced the data between a revision and its backup.
				d.checkDataOf(r, b.Service, stored.contents(), d.givenUp)
			}
		}
	}
}

// checkDataOf checks that has is the data of a service with before_deploy in a revision: its writes,
// and none of the migrations of later revisions.
func (d *dataModel) checkDataOf(target state.Release, service string, has, excused writeSet) {
	left := d.backups.left[target.Revision]
	if b := target.Spec.BackupOf(service); b == nil || !b.BeforeDeploy {
		return
	}
	own := map[string]bool{"": true}
	for _, s := range target.Spec.Services {
		own[s.Container.Image] = true
	}
	var later, lost writeSet
	for n, w := range d.writes {
		if !own[w.migration] && has.has(n) && w.placed >= left.index {
			later = later.with(n)
		}
		if left.services[service].has(n) && !has.has(n) && left.at.Sub(w.at) > backupAge {
			lost = lost.with(n)
		}
	}
	const name = "rollback-data"
	if later.count() > 0 {
		d.fail(name, "the data of %s for revision %d has the later migration of %s", service, target.Revision, d.writes[later.first()].migration)
	}
	if lost = lost.without(excused); lost.count() > 0 {
		d.fail(name, "the data of %s for revision %d lacks %s", service, target.Revision, d.describe(lost))
	}
}

// checkNothingToRollBack checks a rollback with data that has been rejected. The revision before the
// active one must have a backup, if it has data and sets before_deploy.
func (d *dataModel) checkNothingToRollBack(c state.Cluster, revision uint64) {
	target, _ := c.Releases.Get(state.ReleaseKey(cmp.Or(revision, c.Spec.Revision-1)))
	if _, err := plan.RollbackBackups(c, target); err == nil || target.State != state.ReleaseHealthy || target.Revision == c.Spec.Revision {
		return
	}
	defer d.lock()()
	for service, had := range d.backups.left[target.Revision].services {
		promised := target.Spec.BackupOf(service).BeforeDeploy && had.count() > 0 && d.needsBackupAfter(target.Revision, service)
		if _, taken := c.FindBackup(target.Backups[service]); taken && leftToArchive(c, target) {
			continue
		}
		if promised && target.Revision+1 == c.Spec.Revision && target.Migration != state.MigrationIncomplete {
			d.fail("rollback-data",
				"there is no backup of %s for a rollback with data to the previous revision, %d", service, target.Revision)
		}
	}
}

// leftToArchive reports whether the active release has migrated a database that has a continuous backup
// instead of a dump of target's data. The operator restores that to a time, which no rollback does.
func leftToArchive(c state.Cluster, target state.Release) bool {
	return slices.ContainsFunc(target.Spec.BackedUp(), func(service string) bool {
		b := target.Spec.BackupOf(service)
		_, archived := c.Archives.Get(service)
		return archived && !b.BeforeDeploy && c.Spec.BacksUpBeforeMigration(service) && target.Backups[service] == ""
	})
}

// awaitsImpossibleBackup reports whether a release has paused because the operator requires a backup
// of the files of a service that has none of its own.
func awaitsImpossibleBackup(c state.Cluster, r state.Release) bool {
	return c.Rollout.Paused && slices.ContainsFunc(c.Spec.BackedUp(), func(service string) bool {
		b := c.Spec.BackupOf(service)
		impossible := b.BeforeDeploy && b.OfFiles() && len(c.Spec.BackedUpStorage(service)) == 0
		return impossible && strings.Contains(r.Why, "the backup of "+service+" before the release failed")
	})
}

// needsBackupAfter reports whether the release that followed a revision must have backed up a service.
func (d *dataModel) needsBackupAfter(revision uint64, service string) bool {
	next, _ := d.cluster.Releases.Get(state.ReleaseKey(revision + 1))
	left := d.backups.left[revision]
	return !left.exempt && !left.postponed && next.State == state.ReleaseHealthy && next.Spec.BackupOf(service) != nil
}
