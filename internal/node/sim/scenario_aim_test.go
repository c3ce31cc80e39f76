package sim

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"syscall"
	"time"

	"github.com/supervisord/supervisord/internal/base/ctxtime"
	"github.com/supervisord/supervisord/internal/host/agent/agenttest"
	"github.com/supervisord/supervisord/internal/node"
	"github.com/supervisord/supervisord/internal/state"
)

// Most defects need two events in one short window. This file therefore starts an operation, and
// lets a fault or a second operator hit while the operation runs.

// The kinds of operations that are not tasks.
const (
	migrationKind = "migration"
	switchKind    = "switch"
)

// The phases that a step can wait for, in addition to operations.
const (
	atRest     = "time of rest"
	inRollout  = "rollout"
	inPause    = "paused release"
	inRollback = "rollback"
	// inSwap is the part of a restore that replaces the storage.
	inSwap = "swap"
	// inOutage is the time in which the host of a service's data is lost.
	inOutage = "loss of the data's host"
)

// The meanings of host in an aimed step.
const (
	// atOperation is the host that runs the operation.
	atOperation = iota
	// atPartner is the other host that the operation needs: the one with the data, or the standby's.
	atPartner
	atLeader
)

func aimFeatures() []feature {
	return []feature{
		{name: "operations", chance: 0.5, draw: drawOperation},
		{name: "concurrent operators", chance: 0.12, attach: attachPulls, arrange: addRivals, draw: func(g *generator) {
			if g.chance(0.6) {
				needMigration(g)
				drawBeforeDeploy(g)
			}
		}},
	}
}

// needMigration gives the project a database, and a migration that takes a while.
func needMigration(g *generator) {
	needDatabase(g)
	if g.some("migrate") == "" {
		addMigration(g, g.project)
	}
	g.project.set("migrate", "environment.RUNS_FOR", g.pick("15s", "45s", "1m"))
	g.project.set("migrate", "environment.STOPS_IN", g.pick("", "8s"))
	g.project.set("migrate", "depends_on.db.condition", "service_healthy")
}

// drawOperation adds what one or two kinds of operations need.
func drawOperation(g *generator) {
	for range 1 + g.intn(2) {
		g.pick(needMigration, needMigration, drawBackups, drawBackups, drawBeforeDeploy, needStandby, needHosts)(g)
	}
	if g.chance(0.35) {
		needHosts(g)
	}
}

// startOperation draws the steps that start an operation, and returns its kind and the service whose
// data it concerns. There are no steps if the project allows no operation.
func (g *generator) startOperation() (steps []step, kind, service string) {
	type option struct {
		kind  string
		start step
	}
	var all []option
	if g.some("migrate") != "" {
		edit := composeKeys{"services.migrate.image": g.nextImage("migrate"), "services.web.image": g.nextImage("web")}
		all = slices.Repeat([]option{{migrationKind, step{action: "deploy", service: "db", edit: edit}}}, 3)
	}
	if name := pickDataService(g, "x-backup.to"); name != "" {
		regret := step{action: "regret", service: name, edit: composeKeys{"services." + name + ".image": g.nextImage(name)}}
		all = append(all,
			option{string(state.TaskBackup), g.pick(step{action: "backup", service: name}, step{action: "backup", service: name}, regret)},
			option{string(state.TaskRestore), g.pick(step{action: "restore", service: name}, step{action: "restore", service: name}, regret)})
	}
	if name := pickDataService(g, "image"); name != "" && len(g.hosts) > 1 {
		all = append(all,
			option{string(state.TaskMove), step{action: "move", service: name, host: g.intn(len(g.hosts)), n: g.intn(3)}},
			option{string(state.TaskRecover), step{action: "recover", service: name, lasts: g.between(0, 10*time.Second)}})
	}
	if st := standbyStep(g); st.action != "" {
		all = append(all, option{switchKind, st}, option{switchKind, st})
	}
	if len(all) == 0 {
		return nil, "", ""
	}
	o := g.pick(all...)
	if (o.start.action == "restore" || o.start.action == "recover") && g.project.has(o.start.service, "x-backup") {
		steps = append(steps, step{action: "backup", service: o.start.service, settled: true})
	}
	if o.start.settled, o.start.background = true, true; o.start.action == "deploy" {
		g.project = g.project.with(o.start.edit)
	}
	return append(steps, o.start), o.kind, o.start.service
}

// aimed returns the steps that start an operation and then disturb it, or nil if the project
// allows no operation. If first has no action, the disturbance is drawn too.
func (g *generator) aimed(first step) []step {
	steps, kind, service := g.startOperation()
	for n := 0; len(steps) > 0 && (n == 0 || (n < 3 && g.chance(0.3))); n++ {
		st := first
		if n > 0 || st.action == "" {
			st = g.disturbance(kind, service)
		}
		st.during, st.host = kind, g.pick(atOperation, atOperation, atOperation, atPartner, atLeader)
		st.settled, st.after = false, g.between(0, g.pick(100*time.Millisecond, 500*time.Millisecond, 2*time.Second))
		steps = append(steps, st)
	}
	return steps
}

// disturbance draws a fault, or a command of another operator that concerns the service or its migration.
func (g *generator) disturbance(kind, service string) step {
	// A host is lost after ten seconds.
	st := step{service: service, lasts: g.pick(g.between(time.Second, 10*time.Second), g.between(15*time.Second, 35*time.Second))}
	faults := []string{"kill-daemon", "kill-daemon", "reboot", "restart-engine", "crash", "hang", "fill-disk"}
	commands := []string{"deploy", "deploy", "rollback", "restart", "stop", "backup", "restore", "prune", "rollback-with-data"}
	if len(g.hosts) > 1 {
		faults = append(faults, "partition", "partition", "crash-alone", "lose-host", "remove-host")
		commands = append(commands, "drain", "drain", "move", "switch")
	}
	if st.action, st.n = g.pick(faults...), 1; g.chance(0.35) {
		st.action, st.n = g.pick(commands...), 0
	}
	if kind == migrationKind && g.chance(0.25) {
		st.action, st.service = g.pick("stop", "docker-stop", "crash", "deploy"), "migrate"
		st.lasts = g.between(time.Second, 5*time.Second)
	}
	if st.action == "deploy" {
		if st.edit = g.pick(editDataImage, (*generator).nextEdit)(g); st.edit == nil {
			st.edit = g.nextEdit()
		}
		if st.service == "migrate" && g.chance(0.5) {
			st.edit = composeKeys{"services.migrate": ""}
		}
		st.service, st.lasts, g.project = "", 0, g.project.with(st.edit)
	}
	return st
}

// isFault reports whether an action is a failure of a container, a host or the network.
func isFault(action string) bool {
	return slices.Contains([]string{
		"crash", "crash-all", "crash-often", "exit", "hang", "kill-daemon", "kill-leader", "restart-daemon", "reboot", "restart-engine",
		"partition", "crash-alone", "lose-host", "remove-host", "fill-disk", "clock", "clocks", "boot-with-clocks", "congest",
		"break-nginx", "fail-calls", "fall-sick",
	}, action)
}

// operation is work in progress that a fault can hit.
type operation struct{ kind, host, partner string }

func operationsOf(c state.Cluster) (all []operation) {
	for i := range c.Instances.Values() {
		if i.Role == state.RoleJob && i.Active() && isMigration(serviceIn(c, i.Service)) {
			home, _ := c.Homes.Get("db")
			all = append(all, operation{migrationKind, i.Host, home.Host})
		}
	}
	for t := range c.Tasks.Values() {
		if home, _ := c.Homes.Get(t.Service); t.Kind != state.TaskPrune && t.Kind != state.TaskRestoreTest {
			all = append(all, operation{string(t.Kind), t.Host, home.Host})
		}
	}
	if m := c.Maintenance; m.Phase != "" && m.Phase != state.MaintenanceWaiting {
		all = append(all, operation{maintenanceKind, m.Host(), m.Hosts[(m.Done+1)%len(m.Hosts)]})
	}
	for p := range c.Pairs.Values() {
		if p.Switch.Phase != "" {
			all = append(all, operation{switchKind, p.Switch.To, p.Switch.From})
		}
	}
	return all
}

// phasesOf returns the phases that a service is in. Their host has its newest instance, or its data.
func phasesOf(c state.Cluster, service string) (all []operation) {
	var newest state.Instance
	for i := range c.Replicas(service) {
		if !i.PlacedAt.Before(newest.PlacedAt) {
			newest = i
		}
	}
	home, _ := c.Homes.Get(service)
	h, _ := c.Hosts.Get(cmp.Or(home.Host, newest.Host))
	t, _ := c.Tasks.Get(service)
	p, _ := c.Pairs.Get(service)
	tasks := slices.Collect(c.Tasks.Values())
	for kind, holds := range map[string]bool{
		atRest: true, inRollout: c.Rollout.Of(service), inPause: c.Rollout.Paused, inRollback: c.Rollout.Back,
		inSwap: t.Swapping(), inOutage: h.IsLost(),
		inSetStop: slices.ContainsFunc(tasks, state.Task.StopsWriters), inSetSwap: t.StopsWriters() && t.Committed,
	} {
		if holds && kind == inOutage {
			all = append(all, operation{kind, p.Standby.Host, h.Name})
		} else if holds {
			all = append(all, operation{kind, h.Name, p.Standby.Host})
		}
	}
	return all
}

// aim waits for the operation of an aimed step, and returns the step with the host that it hits.
// running is false if the operation has been rejected or is over.
func (w *world) aim(st step) (aimed step, running bool) {
	var found operation
	w.holdsWithin(3*time.Minute, 100*time.Millisecond, func() (done bool) {
		for _, o := range append(operationsOf(w.state()), phasesOf(w.state(), st.service)...) {
			if o.kind == st.during {
				found = o
			}
		}
		// A release that runs a migration outlasts the step that starts it.
		w.locked(func() { done = time.Since(laterOf(w.busyAt, w.stepped)) > 2*time.Second })
		return done || found.kind != ""
	})
	target := map[int]string{atOperation: found.host, atPartner: found.partner}[st.host]
	if l := w.leader(); target == "" && l != nil {
		target = l.name
	}
	st.host = max(0, slices.IndexFunc(w.hosts, func(h *simHost) bool { return h.name == target }))
	return st, found.kind != ""
}

// faultCount counts the faults of runs, and those of them that have hit an operation in progress.
type faultCount struct{ all, inside int }

func (w *world) countFault(st step) {
	if isFault(st.action) {
		w.hits.all++
		w.hits.inside += min(1, len(operationsOf(w.state())))
	}
}

// addRivals makes some deploys slow, and lets a second operator act while the first one waits.
func addRivals(g *generator, steps []step) []step {
	newImages := func() composeKeys {
		edit := composeKeys{}
		for _, name := range []string{"web", g.some("migrate", "db", "files")} {
			if name != "" {
				edit.set(name, "image", g.nextImage(name))
			}
		}
		return edit
	}
	for range 1 + g.intn(2) {
		slow := step{action: "slow-deploy", settled: true, background: true, edit: newImages(), host: g.intn(len(g.hosts))}
		slow.lasts = g.between(0, g.pick(time.Second, 20*time.Second))
		rival := step{action: g.pick("deploy", "deploy", "deploy", "edit", "rollback"), host: g.intn(len(g.hosts))}
		if rival.after = g.between(0, 2*time.Second); rival.action != "rollback" {
			rival.edit = newImages()
		}
		steps = slices.Insert(steps, afterAimed(steps, g.intn(len(steps)+1)), slow, rival)
	}
	return steps
}

// afterAimed returns the first position from at on at which a new step separates no aimed step from its operation.
func afterAimed(steps []step, at int) int {
	for at < len(steps) && steps[at].during != "" {
		at++
	}
	return at
}

// pullTime is the key of the context value with the time that a deploy takes to pull an image.
type pullTime struct{}

// slowImages is an image store whose pulls take the time that their context states.
type slowImages struct{}

// Fetch implements deploy.Fetcher.
func (slowImages) Fetch(ctx context.Context, _ string) error {
	if d, slow := ctx.Value(pullTime{}).(time.Duration); slow {
		return ctxtime.Sleep(ctx, d)
	}
	return nil
}

func attachPulls(w *world) hooks {
	return hooks{
		parts: func(_ *simHost, p *node.Parts) { p.Releases.Images = slowImages{} },
		actions: map[string]func(step){"slow-deploy": func(st step) {
			w.deployIn(context.WithValue(context.Background(), pullTime{}, st.lasts), st, 0)
		}},
	}
}

// fillDisk makes every write on a host fail for a while. If st.n is odd, the Raft log needs
// space meanwhile, and the daemon exits until there is some.
func (w *world) fillDisk(st step) {
	h := w.host(st)
	exits := st.n%2 == 1 && w.dice.Chance("full disk/"+strconv.Itoa(st.host), 0.4)
	w.disturbHost(h, st.lasts, func() {
		w.harm()
		if h.faults.diskFull.Store(true); exits {
			h.end(agenttest.ErrKilled)
		}
	}, func() {
		w.harm()
		if h.faults.diskFull.Store(false); exits {
			h.start()
		}
	})
}

// checkSpace returns the error of a write to the host's disk.
func (h *simHost) checkSpace() error {
	if h.faults.diskFull.Load() {
		return syscall.ENOSPC
	}
	return nil
}
