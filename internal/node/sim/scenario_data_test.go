package sim

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/supervisord/supervisord/internal/cluster/follow"
	"github.com/supervisord/supervisord/internal/data/disks"
	"github.com/supervisord/supervisord/internal/data/failover"
	"github.com/supervisord/supervisord/internal/data/tasks"
	"github.com/supervisord/supervisord/internal/node"
	"github.com/supervisord/supervisord/internal/state"
)

// The data side of the generated simulation follows the contents of storage and of backups. Its
// invariants are:
//
//   - storage-kept: an instance has everything that its service has served from the same mount,
//     except for what an operator has given up with a restore, a recovery or a flag.
//   - shared-storage: an instance sees what other services have in the storage that it mounts.
//   - single-writer: a container of a stateful service acknowledges no write after its successor has.
//   - last-copy-kept: no host deletes its copy of data whose own host is lost, and no move overwrites data.
//   - backed-up: a backup that succeeds has the data that counts as covered by it.
//   - backups-retained: no backup is deleted that a revision of the last day keeps, unless an operator prunes.
//   - rollback-data: the backups that a rollback with data offers and restores hold the data of its target.
//   - dumps-take-turns: no migration runs together with a dump or a restore of its database, unless an operator
//     asks for that during the migration.
//   - backed-up-first: no release changes data before the backup that x-backup promises.
//   - witnessed: no backup of a service is deleted while its bucket has one from another copy of the
//     state, until an operator reconciles. The other copy's files are never deleted.
//   - no-false-alarm: the backups need no reconciliation unless there is another copy of the state.
//   - task-ends: every task, due backup and switch ends, or names what it waits for.
//
// The state, the planner, the agents, task orders, data moves, the checks of volumes and the decisions
// about standbys are real. Docker's storage, PostgreSQL, the tasks that read or write backups, and the
// commands of the CLI are models.

func dataFeatures() []feature {
	return []feature{
		{name: "files", chance: 0.2, draw: drawFiles, edit: editFiles, attach: attachData},
		{name: "shared storage", chance: 0.12, draw: drawSharer, edit: editSharer},
		{name: "standby", chance: 0.06, draw: drawStandby, edit: editStandby, step: standbyStep},
		{name: "data moves", chance: 0.06, draw: drawMoves, step: moveStep},
		{name: "backups", chance: 0.3, draw: drawBackups, edit: editBackups, step: backupStep},
		{name: "rollbacks with data", chance: 0.1, draw: drawBeforeDeploy, edit: editDataImage, step: rollbackStep},
		{name: "breaking migrations", chance: 0.04, draw: drawBreaking, attach: attachSchema},
		{name: "continuous backup", chance: 0.07, draw: drawContinuous},
		{name: "changing stores", chance: 0.05, draw: drawStores},
		{name: "clones", chance: 0.06, draw: drawClone, step: cloneStep},
		{name: "server upgrades", chance: 0.05, draw: drawLedger},
		{name: "missing storage", chance: 0.2, step: missingStep},
	}
}

func attachData(w *world) hooks {
	d := newDataModel(w)
	w.data = d
	notes := w.t.TempDir()
	return hooks{
		actions: map[string]func(step){
			"backup": d.backUp, "verify": d.onBackup(state.TaskRestoreTest), "restore": d.onBackup(state.TaskRestore),
			"backup-set": d.backUpSet, "verify-set": d.onSet(state.TaskRestoreTest), "restore-set": d.onSet(state.TaskRestore),
			"start-over": d.startOver, "regret": d.regret, "prune": d.pruneNow,
			"rollback-with-data": func(st step) { d.rollBackWithData(uint64(st.n)) },
			"move":               d.move, "recover": d.recoverHost, "switch": d.switchPrimary, "failover": d.failOver,
			"boot-snapshot": func(st step) { d.bootSnapshot(notes, st) },
			"rewind-volume": d.rewindVolume, "cancel": d.cancel,
			"clone": d.clone, "restore-point": d.restorePoint, "lose-backup": d.loseBackup,
			"unmount": d.unmount, "unmount-forget": d.whileMissing(d.forget), "unmount-move": d.whileMissing(d.move),
			"unmount-backup": d.whileMissing(d.backUp), "unmount-restore": d.whileMissing(d.onBackup(state.TaskRestore)),
		},
		parts: func(h *simHost, p *node.Parts) {
			defer d.lock()()
			host := d.hostOf(h)
			p.Engine, p.HasFiles = storageEngine{p.Engine, host}, host.hasFiles
			p.DiskMark, p.LacksWAL = d.markFile(notes, h.name), host.lacksWAL
			p.Removal = append(p.Removal, host.removeProject)
			p.Tasks = &tasks.Options{Containers: noScratches{}, Data: moveData{host}, Notes: filepath.Join(notes, h.name)}
		},
		assembled: d.assembled, commit: d.commit, deed: d.deed, tick: d.tick, unsettled: d.unsettled, obstacle: d.obstacle,
		canStart: d.canStart,
		end:      func(c state.Cluster) { d.noteEvents(c); d.checkOffersNow() },
	}
}

// assembled connects a daemon to the model, and returns the loops that the model adds to it.
func (d *dataModel) assembled(h *simHost, n *node.Node) []func(context.Context) error {
	defer d.lock()()
	host := d.hostOf(h)
	n.Tasks.Cluster, n.Tasks.Peers = moveCluster{n.Cluster}, movePeers{d.w.net.peers(h)}
	n.Releases.TakeBackups = ordersOf(n).TakeBackups
	n.Loops.AddStep("volume meter", follow.Current, disks.Meter{Host: h.name, Cluster: n.Cluster, Engine: host, Log: slog.New(slog.DiscardHandler)}.NewStep())
	return []func(context.Context) error{
		backupRunner{host, n.Cluster}.run,
		backupRunner{host, n.Cluster}.watchTargets,
		archiver{host, n.Cluster}.run,
		pairWorker{host, n.Cluster, map[string]*failover.Machine{}, map[string]int{}}.run,
	}
}

// noteEvents adds the kinds of the recorded events to what the run has reached.
func (d *dataModel) noteEvents(c state.Cluster) {
	d.w.locked(func() {
		for e := range c.Events.Values() {
			d.w.reached[eventReached(e.Kind)] = true
		}
	})
}

func eventReached(kind state.EventKind) string { return "event " + string(kind) }

// dataServices returns the services of the project that store data.
func dataServices(g *generator) []string {
	return slices.DeleteFunc([]string{"db", "files", "thumbs"}, func(name string) bool { return g.project.of(name, "volumes") == "" })
}

// pickDataService returns one of dataServices that has a key, or "".
func pickDataService(g *generator, key string) string {
	all := slices.DeleteFunc(dataServices(g), func(name string) bool { return g.project.of(name, key) == "" })
	if len(all) == 0 {
		return ""
	}
	return g.pick(all...)
}

func needDatabase(g *generator) {
	if g.project.of("db", "image") == "" {
		addDatabase(g, g.project)
	}
}

// needHosts gives a scenario three hosts, and a service with data if it has none.
func needHosts(g *generator) {
	if len(g.hosts) == 1 {
		g.hosts = slices.Repeat(g.hosts, 3)
	}
	needData(g)
}

func needData(g *generator) {
	if len(dataServices(g)) == 0 {
		g.pick(needDatabase, drawFiles)(g)
	}
}

// mountKey returns an item of a volumes key. mode is "", "ro" or "shared".
func mountKey(source, target, mode string) string {
	switch {
	case mode == "ro":
		return fmt.Sprintf(`"%s:%s:ro"`, source, target)
	case inside(source, networkRoot):
		return fmt.Sprintf("{type: bind, source: %s, target: %s, x-shared: any}", source, target)
	case mode == "shared" && strings.HasPrefix(source, "/"):
		return fmt.Sprintf("{type: bind, source: %s, target: %s, x-shared: host}", source, target)
	}
	return fmt.Sprintf(`"%s:%s"`, source, target)
}

func drawSource(g *generator) string {
	return g.pick("uploads", "uploads", "pool", "/srv/files", "/srv/files", networkRoot+"/files")
}

// sourceOf returns the source of the first mount of the service "files".
func sourceOf(g *generator) string {
	for _, source := range []string{"uploads", "pool", "/srv/files", networkRoot + "/files"} {
		if strings.Contains(g.project.of("files", "volumes"), source) {
			return source
		}
	}
	return "uploads"
}

func filesMounts(g *generator, source string) string {
	mounts := mountKey(source, "/data", g.pick("", "", "shared"))
	if g.chance(0.3) {
		mounts += ", " + mountKey(g.pick("index", "/srv/index"), "/index", "")
	}
	return "[" + mounts + "]"
}

func drawFiles(g *generator) {
	if g.project.of("files", "image") != "" {
		return
	}
	g.project["volumes.uploads"], g.project["volumes.index"], g.project["volumes.pool"] = "{}", "{}", "{x-shared: host}"
	g.add("files", "files:1")
	g.project.set("files", "volumes", filesMounts(g, drawSource(g)))
}

// editFiles changes the image or the mounts of the service "files".
func editFiles(g *generator) composeKeys {
	switch {
	case g.project.of("files", "image") == "":
		return nil
	case g.chance(0.5):
		return editDataImage(g)
	case g.chance(0.5):
		return composeKeys{"services.files.volumes": filesMounts(g, sourceOf(g))}
	}
	return composeKeys{"services.files.volumes": filesMounts(g, drawSource(g))}
}

// editDataImage gives a service with data a new image, which migrates the data and may fail.
func editDataImage(g *generator) composeKeys {
	name := pickDataService(g, "image")
	if name == "" {
		return nil
	}
	return composeKeys{"services." + name + ".image": g.nextImage(name)}
}

// sharerKeys returns the service "thumbs", which mounts the storage of "files", a part of it or its parent.
func sharerKeys(g *generator) composeKeys {
	source := sourceOf(g)
	if strings.HasPrefix(source, "/") {
		source = g.pick(source, source, source+"/thumbs", filepath.Dir(source))
	}
	keys := composeKeys{}
	addService(keys, "thumbs", cmp.Or(g.project.of("thumbs", "image"), "thumbs:1"))
	keys.set("thumbs", "volumes", "["+mountKey(source, "/in", g.pick("", "", "shared", "ro"))+"]")
	return keys
}

func drawSharer(g *generator) {
	drawFiles(g)
	switch {
	case sourceOf(g) == "/srv/files" && g.project.of("db", "image") != "" && g.chance(0.5):
		g.project.set("db", "volumes", nestedDatabase)
		separateStandby(g)
	case g.chance(0.6):
		g.project = g.project.with(sharerKeys(g))
	}
	// Services without limits tend to get the same host.
	if g.chance(0.5) {
		for _, name := range dataServices(g) {
			g.project = g.project.without("services." + name + ".deploy.resources")
		}
	}
}

// editSharer adds, changes or removes the service "thumbs".
func editSharer(g *generator) composeKeys {
	if g.project.of("thumbs", "image") != "" && g.chance(0.3) {
		return composeKeys{"services.thumbs": ""}
	}
	return sharerKeys(g)
}

func drawKeep(g *generator) string {
	return g.pick("{last: 1}", "{last: 2}", "{last: 5}", "{daily: 7}", "{last: 3, daily: 7}", longKeep)
}

func drawSchedule(g *generator) string { return g.pick(`"@every 1m"`, `"@every 1m"`, "") }

// commandBackup returns the keys of a dump command for the data in /data.
func commandBackup() composeKeys {
	return composeKeys{
		"x-backup.engine": "command", "x-backup.dump": "[dump]", "x-backup.restore": "[restore]", "x-backup.volumes": "[/data]",
	}
}

func addBackup(g *generator, name string) {
	if g.project.of(name, "x-backup.to") != "" {
		return
	}
	mounts := g.project.of(name, "volumes")
	shared := strings.Contains(mounts, "x-shared") || strings.Contains(mounts, "pool")
	switch {
	case name == "files" && !shared && g.chance(0.2):
		for key, value := range commandBackup() {
			g.project.set(name, key, value)
		}
	case name != "db" || g.chance(0.15):
		g.project.set(name, "x-backup.engine", "files")
	}
	g.project.set(name, "x-backup.to", g.pick(`["s3://backups/sim"]`, `["s3://backups/sim"]`, "[/var/backups/sim]"))
	g.project.set(name, "x-backup.schedule", drawSchedule(g))
	g.project.set(name, "x-backup.keep", drawKeep(g))
	g.project.set(name, "x-backup.before_deploy", g.pick("true", "false", ""))
}

func drawBackups(g *generator) {
	needData(g)
	for n, name := range dataServices(g) {
		if n == 0 || (g.chance(0.6) && name != "thumbs") || g.chance(0.1) {
			addBackup(g, name)
		}
	}
}

// editBackups changes a key of x-backup, often together with an image.
func editBackups(g *generator) composeKeys {
	name := pickDataService(g, "x-backup.to")
	if name == "" {
		return nil
	}
	keys := composeKeys{}
	if g.chance(0.6) {
		keys = editDataImage(g)
	}
	switch g.intn(4) {
	case 0:
		keys.set(name, "x-backup.schedule", drawSchedule(g))
	case 1:
		keys.set(name, "x-backup.before_deploy", g.pick("true", "false", ""))
	default:
		keys.set(name, "x-backup.keep", drawKeep(g))
	}
	return keys
}

func backupStep(g *generator) step {
	name := pickDataService(g, "x-backup.to")
	if name == "" {
		return step{}
	}
	action := g.pick("backup", "backup", "backup", "restore", "restore", "verify", "start-over", "prune")
	st := step{action: action, service: name, n: g.intn(3)}
	stores := slices.DeleteFunc(dataServices(g), func(name string) bool { return g.project.of(name, "x-backup.to") == "" })
	if len(stores) > 1 && st.n > 0 && slices.Contains([]string{"backup", "restore", "verify"}, action) {
		st.action += "-set"
	}
	return st
}

func drawBeforeDeploy(g *generator) {
	drawBackups(g)
	favor(g, rollbackStep)
	g.project.set(pickDataService(g, "x-backup.to"), "x-backup.before_deploy", "true")
}

func drawBreaking(g *generator) {
	needMigration(g)
	addBackup(g, "db")
	g.project.set("db", "x-backup.before_deploy", "true")
	favor(g, breakingStep)
}

func rollbackStep(g *generator) step {
	name := pickDataService(g, "x-backup.to")
	if name == "" || g.chance(0.3) {
		return step{action: "rollback-with-data", n: g.intn(3)}
	}
	changed := g.pick(name, cmp.Or(g.some("migrate"), name))
	edit := composeKeys{"services." + changed + ".image": g.nextImage(changed)}
	return step{action: "regret", service: name, edit: edit, n: g.intn(2), lasts: g.pick(0, 0, time.Minute)}
}

func drawMoves(g *generator) {
	needHosts(g)
	favor(g, moveStep)
}

// favor makes a kind of step more frequent. Few seeds enable its feature, so each of them must use it.
func favor(g *generator, draw func(*generator) step) {
	g.enabled = append(g.enabled, slices.Repeat([]feature{{step: draw}}, 4)...)
}

func moveStep(g *generator) step {
	name := pickDataService(g, "image")
	if name == "" {
		return step{}
	}
	if g.chance(0.4) {
		return step{action: "recover", service: name, lasts: g.between(0, 10*time.Second)}
	}
	return step{action: "move", service: name, host: g.intn(len(g.hosts)), n: g.intn(2)}
}

func missingStep(g *generator) step {
	name := pickDataService(g, "image")
	if name == "" {
		return step{}
	}
	actions := []string{"unmount", "unmount-forget"}
	if len(g.hosts) > 1 {
		actions = append(actions, "unmount-move", "unmount-move")
	}
	if g.project.has(name, "x-backup") {
		actions = append(actions, "unmount-backup", "unmount-restore")
	}
	return step{
		action: g.pick(actions...), service: name, host: g.intn(len(g.hosts)), n: g.intn(4),
		lasts: g.between(5*time.Second, time.Minute),
	}
}

func drawStandby(g *generator) {
	needStandby(g)
	favor(g, standbyStep)
}

func needStandby(g *generator) {
	needDatabase(g)
	needHosts(g)
	g.project.set("db", "x-database.standby", "true")
	separateStandby(g)
}

// nestedDatabase puts the database inside the directory of the service files.
const nestedDatabase = "[/srv/files/postgres:" + postgresDirectory + "]"

// separateStandby gives a database with a standby its own directory, because a file that shares it is rejected.
func separateStandby(g *generator) {
	if g.project.of("db", "x-database.standby") == "true" && g.project.of("db", "volumes") == nestedDatabase {
		g.project.set("db", "volumes", "[/srv/postgres:"+postgresDirectory+"]")
	}
}

func editStandby(g *generator) composeKeys {
	if g.project.of("db", "image") == "" || g.chance(0.5) {
		return nil
	}
	return composeKeys{"services.db.x-database.standby": g.pick("true", "false")}
}

func standbyStep(g *generator) step {
	if g.project.of("db", "x-database.standby") != "true" {
		return step{}
	}
	return step{action: g.pick("switch", "failover"), service: "db", n: g.intn(2), lasts: g.between(0, 30*time.Second)}
}
