package sim

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/supervisord/supervisord/internal/base/ctxtime"
	"github.com/supervisord/supervisord/internal/cluster/replica"
	"github.com/supervisord/supervisord/internal/data/tasks"
	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/state"
)

// This file models the tasks that read or write backups, because tasks.Runner needs real database
// tools, file systems and buckets for them. It makes the Runner's checks in the Runner's order, and
// proposes the same commands. Moves and empty recoveries are left to the real Runner.

// modeled reports whether backupRunner carries out a task.
func modeled(t state.Task) bool { return t.Kind != state.TaskMove && !t.Empty }

// taskNote is what a host has recorded about a task.
type taskNote struct {
	// staged holds the restored data until it is swapped in, and swapped is set from then on.
	staged  []restoredPlace
	swapped bool
	// dump is the copy that has been loaded into a database.
	dump *storedBackup
	// reserved lists the storage that a recovery fills.
	reserved []state.Mount
}

// restoredPlace is a mount with the content that a backup has for it.
type restoredPlace struct {
	mount state.Mount
	files fileTree
}

// backupRunner runs the modeled tasks of one daemon.
type backupRunner struct {
	*dataHost
	cluster *replica.Cluster
}

// run mirrors tasks.Runner.Run.
func (r backupRunner) run(ctx context.Context) error {
	var running sync.WaitGroup
	defer running.Wait()
	started := map[string]context.CancelFunc{}
	for {
		c, changed := r.cluster.Current()
		var retry <-chan time.Time
		if !r.cluster.Settled() {
			c, retry = state.Cluster{}, time.After(2*time.Second)
		}
		wanted := map[string]bool{}
		for t := range c.Tasks.Values() {
			if wanted[t.ID] = true; t.Host == r.name && modeled(t) && started[t.ID] == nil {
				whileWanted, cancel := context.WithCancel(ctx)
				started[t.ID] = cancel
				running.Go(func() { r.carryOut(whileWanted, c.For(t.Service), t) })
			}
		}
		for id, cancel := range started {
			if !wanted[id] {
				cancel()
				delete(started, id)
			}
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-changed:
		case <-retry:
		}
	}
}

// carryOut runs a task and reports its result until the cluster has it.
func (r backupRunner) carryOut(ctx context.Context, c state.Cluster, t state.Task) {
	cmd := state.FinishTask{ID: t.ID, Service: t.Service}
	var err error
	if t.AfterMigration {
		c, err = r.awaitMigration(ctx, t)
	}
	switch {
	case err != nil:
	case t.Kind == state.TaskBackup:
		cmd.Record, err = r.backUp(ctx, c, t)
	case t.Kind == state.TaskRestoreTest:
		_, err = r.read(ctx, c, t)
	case t.Kind == state.TaskRestore:
		err = r.restore(ctx, c, t)
	case t.Kind == state.TaskPrune:
		cmd.Removed, err = r.prune(ctx, t)
	case t.Kind == state.TaskRecover:
		err = r.recover(ctx, c, t)
	}
	if err != nil {
		cmd.Error = err.Error()
		now, _ := r.cluster.Current()
		latest, _ := now.Tasks.Get(t.Service)
		cmd.Unchanged = latest.Committed
	}
	for ctx.Err() == nil {
		err := r.cluster.Propose(ctx, cmd)
		if err == nil || errors.Is(err, state.ErrRefused) || ctxtime.Sleep(ctx, time.Second) != nil {
			return
		}
	}
}

// awaitMigration returns the state once a task waits for no migration.
func (r backupRunner) awaitMigration(ctx context.Context, t state.Task) (state.Cluster, error) {
	for {
		c, _ := r.cluster.Current()
		if waits, err := c.AwaitsMigration(t, r.cluster.Now()); !waits {
			return c.For(t.Service), err
		}
		if err := ctxtime.Sleep(ctx, time.Second); err != nil {
			return c, err
		}
	}
}

// work lets the time of one step pass. The step fails if the disk is full, and occasionally while Docker is faulty.
func (r backupRunner) work(ctx context.Context, t state.Task) error {
	name := "task/" + t.Service + "/" + string(t.Kind)
	longest := 3 * time.Second
	if t.By != "schedule" && r.sim.dice.Chance(name+"/large", 0.3) {
		longest = 25 * time.Second
	}
	if err := ctxtime.Sleep(ctx, r.model.sizeDelay()+r.sim.dice.Between(name, 500*time.Millisecond, longest)); err != nil {
		return err
	}
	if err := r.checkSpace(); err != nil && t.Kind != state.TaskPrune {
		return err
	}
	if r.faults.calls.Load() && r.sim.dice.Chance(name+"/fault", 0.2) {
		return errInjected
	}
	return nil
}

// serving returns the running container of a service's ready instance on this host.
func (r backupRunner) serving(c state.Cluster, service string) (*dataContainer, error) {
	for i := range c.Of(service) {
		if k := r.model.containers[i.Container]; i.Phase == state.Ready && i.Host == r.name && k != nil && k.running {
			return k, nil
		}
	}
	return nil, fmt.Errorf("no instance of %s is ready on %s", service, r.name)
}

func (r backupRunner) backUp(ctx context.Context, c state.Cluster, t state.Task) (*state.BackupRecord, error) {
	b := c.Spec.BackupOf(t.Service)
	if b == nil {
		return nil, errors.New("no x-backup key")
	}
	if err := tasks.AwaitDatabases(ctx, r.cluster, t); err != nil {
		return nil, err
	}
	began := r.cluster.Now()
	stored, dumped, err := r.capture(c, t)
	if b.HasRemoteTarget() {
		stored.store = c.Spec.Backup.Store()
	}
	stored.id, stored.taken, stored.dated, stored.schemas = t.Backup, time.Now(), began, r.model.w.schemas()
	if err == nil && dumped != nil {
		defer r.model.lockTables(t)()
	}
	if err == nil {
		err = r.writeFiles(ctx, c, t)
	}
	if err == nil {
		err = r.work(ctx, t)
	}
	if err != nil {
		return nil, err
	}
	defer r.model.lock()()
	if dumped != nil && !dumped.running {
		return nil, errors.New("the container is not running")
	}
	r.model.backups.stored[t.Backup] = stored
	rows := int64(stored.contents().count())
	record := &state.BackupRecord{
		ID: t.Backup, Service: t.Service, Engine: b.Engine, Began: began, Ended: r.cluster.Now(),
		Size: rows, DumpSize: rows, Tables: len(stored.places), Rows: rows, Copies: b.To, Store: stored.store,
	}
	record.Drop = c.DropIn(*record, true)
	return record, nil
}

// capture reads the data of a backup, and returns the server if the backup is a dump.
// A dump command covers the volumes that x-backup selects.
func (r backupRunner) capture(c state.Cluster, t state.Task) (b storedBackup, dumped *dataContainer, err error) {
	defer r.model.lock()()
	policy, places := c.Spec.BackupOf(t.Service), c.Spec.BackedUpStorage(t.Service)
	if existing := c.StorageBefore(t.Service, t.Before, places); len(existing) > 0 {
		places = existing
	}
	db, notServing := r.serving(c, t.Service)
	switch swap, vacated := state.Vacated(c, t.Service); {
	case !policy.OfFiles() && notServing != nil:
		return b, dumped, notServing
	case !policy.SwapsStorage():
		dumped, b.ofDatabase = db, true
		places = []state.Mount{mountAt(db.mounts, postgresDirectory)}
	case len(places) == 0:
		return b, dumped, fmt.Errorf("%s has no volume or directory that holds data", t.Service)
	case vacated:
		return b, dumped, fmt.Errorf("task %s is replacing the storage of %s", swap.ID, t.Service)
	}
	for _, m := range places {
		if !r.exists(m) {
			return b, dumped, fmt.Errorf("%s does not exist", m.Place())
		}
		b.places = append(b.places, restoredPlace{m, r.diskOf(pathOf(m)).copyOf(pathOf(m))})
	}
	// This mirrors checkPresent of package tasks.
	for _, s := range c.StorageWithin(r.name, places) {
		vanished := !r.exists(s.Mount()) || (s.Filled && r.contents(s.Mount()).count() == 0)
		if vanished && policy.OfFiles() {
			return b, dumped, fmt.Errorf("%s has lost its data", s.Mount().Place())
		}
	}
	if policy.OfFiles() {
		r.model.checkSetOrder(t)
	}
	b.promised = r.model.countedAsBackedUp(c, t.Service)
	return b, dumped, nil
}

// read returns the task's backup if this host can read it.
func (r backupRunner) read(ctx context.Context, c state.Cluster, t state.Task) (storedBackup, error) {
	if err := r.work(ctx, t); err != nil {
		return storedBackup{}, err
	}
	return r.open(c, t)
}

// open is read without the time that it takes.
func (r backupRunner) open(c state.Cluster, t state.Task) (storedBackup, error) {
	defer r.model.lock()()
	record, _ := c.FindBackup(t.Backup)
	if p, isPoint := state.ParsePoint(t.Backup); isPoint {
		return r.model.readPoint(r.model.cluster.For(t.Service), p)
	}
	b, exists := r.model.backups.stored[t.Backup]
	if !exists || !b.existsIn(c, t.Service) || !r.canRead(c, t, record) {
		return b, fmt.Errorf("backup %s cannot be read from host %s", t.Backup, r.name)
	}
	return b, nil
}

// canRead mirrors archives in package tasks. Only a restore fetches a backup from another host.
func (r backupRunner) canRead(c state.Cluster, t state.Task, b state.BackupRecord) bool {
	return b.ReadableOn(r.name) || (t.Kind == state.TaskRestore && plan.CanRestoreOn(c, b, r.name))
}

// readFor is read for a restore into the task's service as spec defines it.
func (r backupRunner) readFor(ctx context.Context, c state.Cluster, t state.Task, spec state.Spec) (storedBackup, error) {
	if err := r.work(ctx, t); err != nil {
		return storedBackup{}, err
	}
	return r.openFor(c, t, spec)
}

// openFor is readFor without the time that it takes.
func (r backupRunner) openFor(c state.Cluster, t state.Task, spec state.Spec) (storedBackup, error) {
	b, err := r.open(c, t)
	record, _ := c.FindBackup(t.Backup)
	if into := spec.BackupOf(t.Service); err == nil && (into == nil || into.Engine != record.Engine) {
		err = fmt.Errorf("%s has no x-backup key with the engine of %s", t.Service, t.Backup)
	}
	return b, err
}

func (r backupRunner) prune(ctx context.Context, t state.Task) (removed []string, err error) {
	if err := r.work(ctx, t); err != nil {
		return nil, err
	}
	if gone, err := r.removeFiles(ctx, t); !gone {
		return nil, err
	}
	defer r.model.lock()()
	for _, id := range t.Backups {
		r.model.deleteBackup(id)
	}
	return t.Backups, nil
}

// note returns the note of a task, and whether it existed.
func (r backupRunner) note(t state.Task) (note *taskNote, existed bool) {
	if note, existed = r.notes[t.ID]; !existed {
		note = &taskNote{}
		r.notes[t.ID] = note
	}
	return note, existed
}

func (r backupRunner) restore(ctx context.Context, c state.Cluster, t state.Task) error {
	if revision, check := state.ParseRestoreCheck(t.To); check {
		target, _ := c.Releases.Get(state.ReleaseKey(revision))
		_, err := r.readFor(ctx, c, t, target.Spec)
		return err
	}
	unlock := r.model.lock()
	note, again := r.note(t)
	staged := note.staged
	_, notServing := r.serving(c, t.Service)
	unlock()
	// This mirrors needsNewStorage in package tasks.
	isBroken := notServing != nil && !t.ForRollback && plan.CannotServe(c, t.Service, r.cluster.Now())
	repairs := staged != nil || (!again && isBroken && len(plan.ReplaceableStorage(c, t.Service)) > 0)
	_, isPoint := state.ParsePoint(t.Backup)
	if record, _ := c.FindBackup(t.Backup); isPoint || repairs || state.IsStorageEngine(record.Engine) {
		if staged == nil {
			if err := r.stage(ctx, c, t, note); err != nil {
				return err
			}
		}
		return r.swap(ctx, t, note)
	}
	return r.restoreDump(ctx, c, t, note, again)
}

// stage mirrors swapPlaces in package tasks, up to the point from which a swap is completed.
func (r backupRunner) stage(ctx context.Context, c state.Cluster, t state.Task, note *taskNote) error {
	b, err := r.readFor(ctx, c, t, c.Spec)
	if err != nil {
		return err
	}
	staged := b.assign(c.Spec.BackedUpStorage(t.Service))
	if _, isPoint := state.ParsePoint(t.Backup); isPoint {
		staged = b.places
	} else if b.ofDatabase {
		staged = []restoredPlace{{mountAt(c.Spec.DataOf(t.Service), postgresDirectory), fileTree{"": {writes: b.contents()}}}}
	}
	if len(staged) == 0 {
		return errors.New("nothing to restore")
	}
	c, _ = r.cluster.Current()
	c = c.For(t.Service)
	for _, p := range staged {
		if !p.mount.Within(c.Spec.Services[t.Service].Container.Mounts) {
			return fmt.Errorf("%s no longer mounts %s", t.Service, p.mount.Place())
		}
	}
	defer r.model.lock()()
	note.staged = staged
	return nil
}

// swap mirrors completeSwap in package tasks.
func (r backupRunner) swap(ctx context.Context, t state.Task, note *taskNote) error {
	if note.swapped {
		return nil
	}
	var storage []state.Mount
	for _, p := range note.staged {
		storage = append(storage, state.Mount{Type: p.mount.Type, Source: p.mount.Source, Target: p.mount.Target})
	}
	if err := tasks.AwaitSwapCommit(ctx, r.cluster, t); err != nil {
		return err
	}
	if err := r.vacate(ctx, t, storage); err != nil {
		return err
	}
	if err := r.empty(t, note, storage); err != nil {
		return err
	}
	r.model.checkOneMoment()
	// A daemon that stops here leaves the storage incomplete, until it continues the swap.
	if err := ctxtime.Sleep(ctx, r.model.sizeDelay()+r.sim.dice.Between("swap/"+t.Service, 0, 3*time.Second)); err != nil {
		return err
	}
	defer r.model.lock()()
	for _, p := range note.staged {
		r.diskOf(pathOf(p.mount)).replace(pathOf(p.mount), p.files)
	}
	note.swapped = true
	r.model.endSwap(t)
	return nil
}

// empty removes the data that a swap replaces.
func (r backupRunner) empty(t state.Task, note *taskNote, storage []state.Mount) error {
	defer r.model.lock()()
	for _, k := range r.model.running() {
		writes := func(m state.Mount) bool {
			return !m.ReadOnly && slices.ContainsFunc(storage, func(s state.Mount) bool { return s.Contains(m) })
		}
		if k.host == r.dataHost && slices.ContainsFunc(k.mounts, writes) {
			return fmt.Errorf("container %s is using the data", k.launch.Name)
		}
	}
	r.model.beginSwap(t)
	for _, p := range note.staged {
		r.giveUpUnmounted(p.mount)
		r.model.giveUp(r.contents(p.mount).without(p.files.contents("")))
		r.diskOf(pathOf(p.mount)).replace(pathOf(p.mount), fileTree{"": {}})
	}
	return nil
}

// vacate mirrors vacateStorage in package tasks.
func (r backupRunner) vacate(ctx context.Context, t state.Task, storage []state.Mount) error {
	for {
		c, changed := r.cluster.Current()
		now, _ := c.Tasks.Get(t.Service)
		left := plan.Occupants(c, r.name, storage)
		switch {
		case slices.ContainsFunc(left, func(i state.Instance) bool { return i.Role == state.RoleJob && i.Active() }):
		case !now.Swapping():
			// After any other error, the outcome shows in the state.
			err := r.cluster.Propose(ctx, state.VacateStorage{Task: t.ID, Service: t.Service, Storage: storage})
			if errors.Is(err, state.ErrRefused) {
				return err
			}
		case len(left) == 0:
			return nil
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-changed:
		case <-time.After(2 * time.Second):
		}
	}
}

// recover mirrors Runner.recover. No backup is damaged, so it never falls back to an older one.
func (r backupRunner) recover(ctx context.Context, c state.Cluster, t state.Task) error {
	if t.From != "" {
		return r.rebuild(ctx, c, t)
	}
	b, err := r.openFor(c, t, c.Spec)
	if err != nil {
		return err
	}
	c, _ = r.cluster.Current()
	c = c.For(t.Service)
	reserved := plan.RecoveredStorage(c, t.Service, r.name)
	if err := r.reserve(t, reserved); err != nil {
		return err
	}
	places := b.assign(c.Spec.BackedUpStorage(t.Service))
	if b.ofDatabase {
		places = []restoredPlace{{mountAt(c.Spec.DataOf(t.Service), postgresDirectory), nil}}
	}
	if len(places) == 0 {
		return errors.New("nothing to restore")
	}
	if err := r.work(ctx, t); err != nil {
		return err
	}
	defer r.model.lock()()
	for _, p := range places {
		if !b.ofDatabase && !slices.ContainsFunc(reserved, func(m state.Mount) bool { return m.Source == p.mount.Source }) {
			continue
		}
		if b.ofDatabase {
			// A dump is loaded into whatever another service has written to the storage meanwhile.
			p.files = fileTree{"": {writes: b.contents().union(r.contents(p.mount))}}
		}
		r.diskOf(pathOf(p.mount)).replace(pathOf(p.mount), p.files)
		for _, m := range plan.LeftToDatabases(c, t.Service, r.name) {
			if !b.ofDatabase && p.mount.Contains(m) {
				r.diskOf(pathOf(m)).replace(pathOf(m), nil)
			}
		}
	}
	return nil
}

// reserve mirrors reserveEmpty in package tasks.
func (r backupRunner) reserve(t state.Task, places []state.Mount) error {
	defer r.model.lock()()
	if note, again := r.notes[t.ID]; again {
		if left := r.clear(note.reserved); len(left) > 0 {
			return fmt.Errorf("the daemon stopped during the restore: empty %v", left)
		}
		return nil
	}
	if used := r.firstUsed(places); used != "" {
		return fmt.Errorf("%s already has data in %s", r.name, used)
	}
	r.notes[t.ID] = &taskNote{reserved: places}
	return nil
}
