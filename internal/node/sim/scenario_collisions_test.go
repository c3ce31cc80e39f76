package sim

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

// Random scenarios seldom bring two given events together. A collision is a short scenario in which one
// situation meets one intrusion, and consecutive seeds go through all pairs. The seed also
// decides the timing, the host and the settings, so each round differs from the last.

// TestSimCollisions plays each situation against each intrusion.
func TestSimCollisions(t *testing.T) {
	playSeeds(t, seedsToRun(5, len(situations())*len(intrusions())), collide)
}

// A situation is something that the cluster is in the middle of.
type situation struct {
	// kind is the operation or the phase that an intrusion waits for, and service is the subject of both.
	kind, service string
	// draw adds what the situation needs to the project, and returns the steps that lead to it.
	draw func(g *generator) []step
}

func situations() []situation {
	const backup, restore = string(state.TaskBackup), string(state.TaskRestore)
	release := func(service, flaw string, settings ...string) func(*generator) []step {
		return func(g *generator) []step {
			for pair := range slices.Chunk(settings, 2) {
				g.project.set(service, pair[0], pair[1])
			}
			return []step{{action: "deploy", edit: composeKeys{"services." + service + ".image": g.nextImage(service) + flaw}}}
		}
	}
	with := func(need func(*generator), steps ...step) func(*generator) []step {
		return func(g *generator) []step { need(g); return steps }
	}
	on := func(action, service string) step { return step{action: action, service: service} }
	return []situation{
		{atRest, "web", with(func(*generator) {})},
		{inRollout, "web", release("web", "", keyReplicas, "3", "environment.STARTS_IN", "3s")},
		{inRollout, "web", release("web", "", keyReplicas, "3", "environment.STARTS_IN", "3s", keyUpdate+"order", "stop-first")},
		{inPause, "web", release("web", "-"+string(crashes), keyReplicas, "3", keyUpdate+"failure_action", "pause")},
		{inRollback, "web", release("web", "-"+string(crashesLater), "environment.STARTS_IN", "3s", keyUpdate+"monitor", "45s")},
		{inRollout, "files", changeStorage},
		{inRollout, "db", func(g *generator) []step { needDumps(g); return release("db", "", "environment.STARTS_IN", "20s")(g) }},
		{migrationKind, "db", func(g *generator) []step { needDumps(g); return []step{deployAll(g)} }},
		{migrationKind, "files", migrateFiles},
		{backup, "db", func(g *generator) []step { needBeforeDeploy(g); return []step{anHour(), deployAll(g)} }},
		{backup, "db", with(needDumps, step{action: "backup", service: "db", n: 2})},
		{restore, "db", with(needDumps, on("backup", "db"), on("restore", "db"))},
		{inSwap, "files", with(needFileBackups, on("backup", "files"), on("restore", "files"))},
		{restore, "db", func(g *generator) []step {
			needBeforeDeploy(g)
			return []step{{action: "regret", service: "web", edit: deployAll(g).edit}}
		}},
		{string(state.TaskMove), "files", with(onThreeHosts(needFileBackups), on("move", "files"))},
		{string(state.TaskRecover), "db", with(onThreeHosts(needDumps), on("backup", "db"), on("recover", "db"))},
		{atRest, "db", with(needStandby)},
		{switchKind, "db", with(needStandby, on("switch", "db"))},
		{inOutage, "db", with(needStandby, step{action: "failover", service: "db", lasts: 30 * time.Second})},
		{atRest, "db", with(drawContinuous)},
		{maintenanceKind, "db", with(needStandby, step{action: "maintain"})},
	}
}

func anHour() step { return step{action: "idle", lasts: time.Hour} }

func onThreeHosts(need func(*generator)) func(*generator) {
	return func(g *generator) { need(g); needHosts(g) }
}

// needBackup gives a service backups in a bucket, which the schedule seldom takes.
func needBackup(g *generator, service string) {
	addBackup(g, service)
	g.project.set(service, "x-backup.to", `["`+simBucket+`"]`)
	g.project.set(service, "x-backup.schedule", `"@daily"`)
	g.project.set(service, "x-backup.before_deploy", "false")
}

func needDumps(g *generator) {
	needMigration(g)
	needBackup(g, "db")
	g.project.set("db", "x-backup.engine", "")
	g.project.set("db", "environment.STARTS_IN", "")
	g.project.set("migrate", "environment.RUNS_FOR", "15s")
}

func needBeforeDeploy(g *generator) {
	needDumps(g)
	g.project.set("db", "x-backup.before_deploy", "true")
}

func needFiles(g *generator) {
	drawFiles(g)
	g.project.set("files", "volumes", "[uploads:/data]")
}

func needFileBackups(g *generator) {
	needFiles(g)
	needBackup(g, "files")
}

// deployAll returns a deploy with new images for the application and its migration.
func deployAll(g *generator) step {
	edit := composeKeys{}
	for _, name := range g.project.services() {
		if name != "db" || g.chance(0.3) {
			edit.set(name, "image", g.nextImage(name))
		}
	}
	return step{action: "deploy", edit: edit}
}

// changeStorage confirms a release that moves a service to another volume, and may fail after it has served.
func changeStorage(g *generator) []step {
	needFiles(g)
	g.project.set("files", keyUpdate+"monitor", "45s")
	image := g.nextImage("files") + g.pick("", "-"+string(crashesLater), "-"+string(crashes))
	return []step{{action: "deploy", n: 1, edit: composeKeys{"services.files.image": image, "services.files.volumes": "[index:/data]"}}}
}

// migrateFiles runs a migration by hand that mounts a service's volume.
func migrateFiles(g *generator) []step {
	needFileBackups(g)
	addMigration(g, g.project)
	g.project.set("migrate", "volumes", "[uploads:/data]")
	g.project.set("migrate", "environment.RUNS_FOR", "20s")
	return []step{{action: "run-job", service: "migrate"}}
}

// An intrusion is a fault or a second operator's command.
type intrusion struct {
	step
	// cluster is set if the intrusion needs three hosts.
	cluster bool
}

func intrusions() []intrusion {
	// A host is lost after ten seconds, and health checks fail after thirty.
	const brief, long = 8 * time.Second, 45 * time.Second
	one := func(action string, n int, lasts time.Duration) intrusion {
		return intrusion{action: action, n: n, lasts: lasts}
	}
	three := func(action string, lasts time.Duration) intrusion {
		return intrusion{step{action: action, lasts: lasts}, true}
	}
	return []intrusion{
		one("kill-daemon", 0, brief), one("reboot", 0, brief), one("restart-engine", 0, brief), one("crash-often", 0, 2*brief), one("crash-all", 0, 0),
		one("hang", 9, long), one("fill-disk", 1, long), one("clocks", -86400, brief), one("break-nginx", 0, 2*long),
		one("fail-calls", 0, long),
		three("kill-daemon", long), three("reboot", long), three("partition", long), three("crash-alone", long), three("remove-host", 0),
		{step{action: "congest", n: 1, lasts: long}, true},
		one("deploy", 0, 0), one("rollback", 0, 0), one("rollback-with-data", 0, 0), one("restart", 0, 0), one("stop", 0, brief),
		one("backup", 1, 0), one("restore", 0, 0), three("drain", long), three("move", 0),
		three("planned-reboot", long),
	}
}

// collide draws the collision of a seed.
func collide(seed uint64) scenario { return collideIn(situations(), seed) }

func collideIn(all []situation, seed uint64) scenario {
	in, by := all[seed%uint64(len(all))], intrusions()[seed/uint64(len(all))%uint64(len(intrusions()))]
	g := &generator{random: rand.New(rand.NewPCG(seed, 6)), project: composeKeys{}, hosts: []hostSize{roomyHost()}}
	addSite(g, g.project, "web")
	steps := slices.Clone(in.draw(g))
	if by.cluster && len(g.hosts) == 1 {
		g.hosts = slices.Repeat(g.hosts, 3)
	}
	for n := range steps {
		steps[n].settled, steps[n].background = true, n == len(steps)-1
		// An edit of the file takes its backups during the release, and a deploy before it.
		if steps[n].action == "deploy" && steps[n].n == 0 && g.chance(0.4) {
			steps[n].action = "edit"
		}
	}
	hits := []step{by.step}
	if g.chance(0.4) {
		hits = []step{{action: "congest", lasts: 30 * time.Second}, by.step}
	}
	if second := g.pick(intrusions()...); g.chance(0.25) && (!second.cluster || len(g.hosts) > 1) {
		hits = append(hits, second.step)
	}
	for n, st := range hits {
		if st.during, st.service, st.host = in.kind, in.service, atOperation; seed/uint64(len(all)*len(intrusions()))%2 == 1 {
			st.host = g.pick(atOperation, atPartner, atPartner, atLeader)
		}
		st.settled, st.after = n == 0 && in.kind == atRest, g.between(0, g.pick(time.Second, 4*time.Second))
		if st.lasts -= g.between(0, st.lasts/2); st.action == "deploy" {
			st.edit = deployAll(g).edit
		}
		steps = append(steps, st)
	}
	return scenario{seed: seed, hosts: g.hosts, project: g.project.with(nil), rate: g.pick(0, 15), steps: steps, hurried: true, large: true}
}
