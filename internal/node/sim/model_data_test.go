package sim

import (
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/supervisord/supervisord/internal/host/agent"
	"github.com/supervisord/supervisord/internal/host/agent/agenttest"
	"github.com/supervisord/supervisord/internal/state"
)

// dataModel tracks what containers write, where those writes are, and which of them an operator
// has given up. Its lock comes after those of the engines and the checker, so code that holds it
// must call neither.
type dataModel struct {
	w *world

	mu sync.Mutex
	// cluster is the newest committed state.
	cluster    state.Cluster
	hosts      map[string]*dataHost
	network    fileTree
	containers map[string]*dataContainer
	// writes lists every write. written has them at the paths at which they were made.
	writes  []write
	written fileTree
	// ranUnrecorded is the set of the images of jobs that have started before their database was routed, and so left no write.
	ranUnrecorded map[string]bool
	// claims holds the data that services must find again.
	claims  []*claim
	givenUp writeSet
	// deleted holds the writes of the projects that were removed with their data.
	deleted writeSet
	// writers maps a stateful service to the containers that have acknowledged its writes, in order.
	writers  map[string][]string
	backups  backupModel
	targets  targetModel
	orders   orderModel
	archives map[chainKey]*chainFiles
	// torn holds the sets whose swap has started by ID.
	torn map[string]tornSet
	// copies holds the data that is in transit between hosts.
	copies []map[string]fileTree
	// waitingFor is the last result of unfinished, and waitingSince is when it changed.
	waitingFor   string
	waitingSince time.Time
	// violated is set by the first violation that is not a known defect. Later ones are likely to be its consequences.
	violated bool
}

// write is a row or a file.
type write struct {
	at      time.Time
	service string
	// migration is the image that made this change to the schema, or "" for a client's write.
	migration string
	// placed is the Raft log index at which the writer's instance was placed.
	placed uint64
}

// claim is the data that a service has served from one mount.
type claim struct {
	service string
	mount   state.Mount
	writes  writeSet
}

// dataContainer is a container with the storage that it mounts.
type dataContainer struct {
	id     string
	host   *dataHost
	launch agent.Launch
	mounts []state.Mount
	// service is the active definition at the container's creation.
	service state.Service
	// placed is the Raft log index at which the instance was placed.
	placed  uint64
	running bool
	// routed is set once clients have been sent to the container. idle is set while it is paused
	// or stopping.
	routed, idle bool
	server       postgresServer
}

func newDataModel(w *world) *dataModel {
	return &dataModel{
		w: w, hosts: map[string]*dataHost{}, network: fileTree{}, containers: map[string]*dataContainer{},
		written: fileTree{}, writers: map[string][]string{}, backups: newBackupModel(), archives: map[chainKey]*chainFiles{},

		torn: map[string]tornSet{}, ranUnrecorded: map[string]bool{},
		targets: targetModel{byName: map[string]*memoryTarget{}, foreign: map[string]foreignBackup{}},
	}
}

// lock locks the model and returns the function that unlocks it.
func (d *dataModel) lock() (unlock func()) {
	d.mu.Lock()
	return d.mu.Unlock
}

// sizeDelay returns the time that the size of the data adds to reading or writing it.
func (d *dataModel) sizeDelay() time.Duration {
	if d.w.scenario.large {
		return 6 * time.Second
	}
	return 0
}

func (d *dataModel) hostOf(h *simHost) *dataHost {
	if d.hosts[h.name] == nil {
		d.hosts[h.name] = &dataHost{
			simHost: h, model: d, local: fileTree{}, unmounted: fileTree{},
			launches: map[string]agent.Launch{}, notes: map[string]*taskNote{}, occupied: map[string]string{},
		}
	}
	return d.hosts[h.name]
}

func (d *dataModel) fail(invariant, format string, args ...any) {
	if !d.violated {
		d.violated = !isKnownDefect(invariant)
		d.w.fail(invariant, format, args...)
	}
}

// describe summarizes a set of writes that is not empty.
func (d *dataModel) describe(s writeSet) string {
	first := d.writes[s.first()]
	return fmt.Sprintf("%d writes (the first by %s at %s)", s.count(), first.service, first.at.Sub(d.w.begin).Round(time.Millisecond))
}

// running returns the running containers in a fixed order.
func (d *dataModel) running() (all []*dataContainer) {
	for _, id := range slices.Sorted(maps.Keys(d.containers)) {
		if k := d.containers[id]; k.running {
			all = append(all, k)
		}
	}
	return all
}

// deed follows the containers that mount storage, and the jobs that may migrate a database.
func (d *dataModel) deed(h *simHost, deed agenttest.Deed) {
	defer d.lock()()
	host, id := d.hostOf(h), deed.Container.ID
	if l := host.launches[deed.Container.Name]; deed.Kind == agenttest.Created {
		s := serviceIn(d.cluster, l.Service)
		if mounts := storageMounts(l.Spec.Mounts); (len(mounts) > 0 || s.Once()) && !s.Global {
			i, _ := d.cluster.Instances.Get(l.Instance)
			d.containers[id] = &dataContainer{id: id, host: host, launch: l, mounts: mounts, service: s, placed: i.PhaseIndex}
		}
	}
	k, tracked := d.containers[id]
	if !tracked {
		return
	}
	switch deed.Kind {
	case agenttest.Started:
		k.running, k.idle, k.server = true, false, postgresServer{}
		host.mount(k.mounts)
		d.checkContents(k)
		d.checkVolumeOwner(k)
		d.checkNothingInherited(k)
		d.checkServerVersion(k)
		d.checkDumps()
		d.migrate(k)
	case agenttest.Paused, agenttest.Stopping:
		k.idle = true
	case agenttest.Unpaused:
		k.idle = false
	case agenttest.Ended:
		if deed.By == agenttest.ByStop {
			d.shutDown(k)
		}
		k.running = false
	case agenttest.Removed:
		delete(d.containers, id)
	}
}

// migrate lets a container that has started change the schema once for its image. A stateful
// service changes its own storage, and a job changes the databases that it depends on.
func (d *dataModel) migrate(k *dataContainer) {
	targets := []*dataContainer{k}
	if k.service.Once() {
		targets = slices.DeleteFunc(d.running(), func(db *dataContainer) bool {
			names := func(on state.Dependency) bool { return on.Service == db.launch.Service }
			return !slices.ContainsFunc(k.service.DependsOn, names) || k.service.Scheduled() || !db.routed || db.service.Database == nil
		})
		if len(targets) == 0 && isMigration(k.service) {
			d.ranUnrecorded[k.launch.Spec.Image] = true
		}
	}
	for _, into := range targets {
		into.initDatabase()
		for _, m := range into.mounts {
			have, done := into.host.contents(m), false
			for n, w := range d.writes {
				done = done || (w.migration == k.launch.Spec.Image && have.has(n))
			}
			if !done && !m.ReadOnly && into.service.Stateful && !into.postgres().standby {
				d.checkBackedUpFirst(into.launch.Service, k)
				d.write(into, m, k.launch.Spec.Image)
				d.writes[len(d.writes)-1].placed = k.placed
			}
		}
	}
}

// write adds a write to a mount.
func (d *dataModel) write(k *dataContainer, m state.Mount, migration string) {
	n, path := len(d.writes), pathOf(m)
	d.writes = append(d.writes, write{at: time.Now(), service: k.launch.Service, migration: migration})
	d.written.add(path, n)
	k.host.diskOf(path).add(path, n)
	k.appendWAL(false)
}

// tick lets every container that serves take a write, and checks what each one sees.
func (d *dataModel) tick(state.Cluster) {
	d.checkOneMoment()
	defer d.lock()()
	d.checkArchives()
	d.checkStores()
	all := d.running()
	d.replicate(all)
	for _, k := range all {
		i, _ := d.cluster.Instances.Get(k.launch.Instance)
		k.routed = k.routed || (i.Phase == state.Ready && i.Role == state.RoleServing && !k.service.Once())
		d.checkContents(k)
		if !k.routed || k.idle || k.host.checkSpace() != nil || !d.commits(k, all) {
			continue
		}
		for _, m := range k.mounts {
			if !m.ReadOnly {
				d.write(k, m, "")
			}
		}
		if k.postgres().waitsFor != "" {
			d.replicate(all)
		}
		d.acknowledge(k)
	}
}

// acknowledge adds what a container has in its writable mounts to the claims of its service.
func (d *dataModel) acknowledge(k *dataContainer) {
	name := k.launch.Service
	for _, m := range k.mounts {
		at := slices.IndexFunc(d.claims, func(c *claim) bool { return c.service == name && c.heldIn([]state.Mount{m}) })
		if c := (&claim{service: name, mount: m}); at < 0 && !m.ReadOnly && c.heldIn(serviceIn(d.cluster, name).Container.Mounts) {
			at, d.claims = len(d.claims), append(d.claims, c)
		}
		if at >= 0 && !m.ReadOnly {
			d.claims[at].writes = d.claims[at].writes.union(k.host.contents(m))
		}
	}
	writers := d.writers[name]
	switch at := slices.Index(writers, k.id); {
	case !k.launch.OwnsData:
	case at < 0:
		d.writers[name] = append(writers, k.id)
	case at < len(writers)-1:
		d.fail("single-writer", "container %s of %s on %s acknowledges writes after container %s has",
			k.id, name, k.host.name, writers[len(writers)-1])
	}
}

// heldIn reports whether mounts has the claim's storage at its target.
func (c *claim) heldIn(mounts []state.Mount) bool {
	return pathOf(mountAt(mounts, c.mount.Target)) == pathOf(c.mount)
}

// checkContents checks that an instance has the data of its own service, and the data of other
// services in the storage that it mounts.
func (d *dataModel) checkContents(k *dataContainer) {
	i, _ := d.cluster.Instances.Get(k.launch.Instance)
	if !i.Active() || i.Role == state.RoleStandby {
		return
	}
	nested := d.unmountedBelow(k)
	excused := d.givenUp.union(d.awaitingRecovery(k)).union(d.abandonedBelow(k))
	if nested.count() > 0 {
		d.fail("shared-storage", "%s runs on %s without %s in a subdirectory", i.Name, i.Host, d.describe(nested))
		return
	}
	// Only a stateless instance may run alongside a newer one, which may have more mounts.
	outdated := !k.launch.OwnsData && i.Revision != serviceIn(d.cluster, i.Service).Hash
	for _, c := range d.claims {
		m := mountAt(k.mounts, c.mount.Target)
		if c.service != i.Service || (outdated && !c.heldIn(k.mounts)) {
			continue
		}
		if lost := c.writes.without(excused).without(k.host.contents(m)); lost.count() > 0 {
			d.fail("storage-kept",
				"%s runs on %s without %s in %s", i.Name, i.Host, d.describe(lost), c.mount.Place())
		}
	}
	d.checkSharedContents(k, i, excused)
}

// awaitingRecovery returns the data of the services that a recovery has yet to bring to a container's
// host. A recovery of shared storage takes its services one at a time.
func (d *dataModel) awaitingRecovery(k *dataContainer) (all writeSet) {
	for _, c := range d.claims {
		home, _ := d.cluster.Homes.Get(c.service)
		h, _ := d.cluster.Hosts.Get(home.Host)
		waits := (h.IsLost() && len(h.Superseded) > 0) || d.cluster.LeftBehind(c.service)
		if c.service != k.launch.Service && waits && h.Name != k.host.name {
			all = all.union(c.writes)
		}
	}
	return all
}

// abandonedBelow returns the writes in missing storage that no service uses anymore. An operator may delete the
// directory of a removed service from a larger one.
func (d *dataModel) abandonedBelow(k *dataContainer) (all writeSet) {
	for s := range d.cluster.Storage.Values() {
		if s.Host == k.host.name && s.Service != k.launch.Service && !d.cluster.InUse(s) {
			all = all.union(k.host.unmounted.contents(pathOf(s.Mount())))
		}
	}
	return all
}

// unmountedBelow returns the writes that a container lacks because another service's subdirectory of
// its storage is unmounted.
func (d *dataModel) unmountedBelow(k *dataContainer) (absent writeSet) {
	for _, c := range d.claims {
		for _, m := range k.mounts {
			if c.service == k.launch.Service || m.Source == c.mount.Source || !m.Contains(c.mount) {
				continue
			}
			missing := c.writes.intersect(k.host.unmounted.contents("")).without(d.givenUp).without(k.host.contents(m))
			absent = absent.union(missing)
		}
	}
	return absent
}

// commit follows the commands with which operators give up data, and those of backups.
func (d *dataModel) commit(before, after state.Cluster, cmd state.Command) {
	if b, restored := d.restoredByRollback(before, cmd); restored {
		d.w.restoreSchemas(b)
	}
	defer d.lock()()
	d.cluster = after.Main()
	if after.Spec.Revision != before.Spec.Revision {
		d.leaveRevision(before, cmd)
		// Storage that every host sees makes no service stateful, so leaving it needs no confirmation.
		d.claims = slices.DeleteFunc(d.claims, func(c *claim) bool {
			return inside(pathOf(c.mount), networkRoot) && !c.heldIn(serviceIn(after, c.service).Container.Mounts)
		})
	}
	switch cmd := cmd.(type) {
	case state.SetSpec:
		d.confirm(cmd.Confirm)
	case state.RollBack:
		d.confirm(cmd.Confirm)
		if cmd.Failed && after.Spec.Revision != before.Spec.Revision {
			d.dropAddedMounts(after)
		}
	case state.RemoveProject:
		d.giveUpProject(after)
	case state.FinishRollout:
		if after.Scope() == "" {
			d.checkRolledBackData(cmd.Revision)
		}
	case state.ForgetStorage:
		d.backups.overruled = true
		for _, m := range []state.Mount{{Type: "volume", Source: cmd.Source}, {Type: "bind", Source: cmd.Source}} {
			d.hosts[cmd.Host].giveUpUnmounted(m)
		}
	case state.RemoveHost:
		if h := d.hosts[cmd.Name]; cmd.AbandonData {
			d.giveUp(h.local.contents("").union(h.unmounted.contents("")))
		} else {
			d.giveUp(h.local.contents("").union(h.unmounted.contents("")).intersect(d.writesOf(before.InPreview)))
		}
	case state.SwitchPrimary:
		if cmd.Force {
			d.giveUpUnreplicated(before, cmd)
		}
	case state.SkipReleaseBackup:
		if after.Scope() == "" && cmd.Later {
			d.backups.left[cmd.Revision-1].postponed = true
		} else if after.Scope() == "" {
			d.backups.left[cmd.Revision-1].exempt = true
		}
	case state.ClaimBackup, state.ReportUnknownFiles, state.ReconcileBackups:
		d.noteEvidence(before, cmd)
	case state.StartService:
		if before.Tasks.Len() == 0 {
			clear(d.torn)
		}
	case state.PruneNow:
		delete(d.backups.policies, cmd.Service)
	case state.BeginTask:
		d.notePrune(before, cmd)
		if t, _ := after.Tasks.Get(cmd.Service); t.Kind == state.TaskRecover && !t.Empty && t.From == "" {
			d.checkRecoverySource(before, t)
		}
	case state.FinishTask:
		d.finishTask(before, cmd.ID)
		d.checkOffers()
		d.countRestore(before, cmd)
	case state.CancelTask:
		d.finishTask(before, cmd.ID)
	case state.Observe:
		d.upgradeFiles(cmd)
	}
}

// restoredByRollback returns the backup of the database that a command reports as restored for a rollback.
func (d *dataModel) restoredByRollback(before state.Cluster, cmd state.Command) (storedBackup, bool) {
	defer d.lock()()
	finished, _ := cmd.(state.FinishTask)
	t, _ := before.Tasks.Get(finished.Service)
	return d.backups.stored[t.Backup], finished.Error == "" && t.Service == "db" && isReleaseRestore(before, t)
}

func (d *dataModel) giveUp(s writeSet) { d.givenUp = d.givenUp.union(s) }

// confirm ends the claims that --change-storage releases.
func (d *dataModel) confirm(confirmed *state.Confirmation) {
	if confirmed == nil {
		return
	}
	d.claims = slices.DeleteFunc(d.claims, func(c *claim) bool {
		if !slices.Contains(confirmed.Storage, c.service) {
			return false
		}
		// The flag also lets a database start on storage that has become empty.
		for _, h := range d.hosts {
			if h.exists(c.mount) {
				h.giveUpUnmounted(c.mount)
			}
		}
		return !c.heldIn(serviceIn(d.cluster, c.service).Container.Mounts)
	})
}

// dropAddedMounts ends the claims on mounts that a failed release has added.
func (d *dataModel) dropAddedMounts(view state.Cluster) {
	d.claims = slices.DeleteFunc(d.claims, func(c *claim) bool {
		s, defined := view.Spec.Services[c.service]
		return defined && mountAt(s.Container.Mounts, c.mount.Target).Target == ""
	})
}

// giveUpUnmounted gives up the missing data of a mount, which then does not return.
func (h *dataHost) giveUpUnmounted(m state.Mount) {
	h.model.giveUp(h.unmounted.contents(pathOf(m)))
	h.unmounted.replace(pathOf(m), nil)
}
