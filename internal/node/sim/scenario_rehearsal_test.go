package sim

import (
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

// midRehearsal starts the name of an action that waits for a rehearsal's copy, and of what a run reaches while there is a copy.
const midRehearsal = "mid-rehearsal "

// rehearsalOf returns a step that rehearses a migration in the background. The tag must be unique in its scenario.
func rehearsalOf(tag, runsFor string) step {
	edit := composeKeys{}
	addService(edit, "migrate", "migrate"+triedTag+tag)
	edit.set("migrate", "restart", `"no"`)
	edit.set("migrate", "environment.RUNS_FOR", runsFor)
	edit.set("migrate", "depends_on.db.condition", "service_started")
	return step{action: "rehearse", edit: edit, background: true}
}

// withRehearsal ends some scenarios that have dumps with a rehearsal, and with events that it meets. It has
// its own random numbers, so that the rest of a seed's scenario stays the same.
func withRehearsal(sc scenario, g generator, forced bool) scenario {
	g.random = rand.New(rand.NewPCG(sc.seed, 17))
	var steps []step
	hasDumps := g.project.of("db", "x-backup.to") != "" && g.project.of("db", "x-backup.engine") == ""
	switch {
	case !forced && (!hasDumps || !g.chance(0.5)):
		return sc
	case !hasDumps:
		before := g.project
		g.project = maps.Clone(before)
		needDumps(&g)
		edit := maps.Clone(g.project)
		maps.DeleteFunc(edit, func(path, value string) bool { return before[path] == value })
		steps = append(steps, step{action: "deploy", edit: edit, settled: true})
	}
	steps = append(steps, step{action: "backup", service: "db", n: g.intn(2), settled: true})
	if g.some("migrate") != "" && g.chance(0.4) {
		steps = append(steps, step{action: "deploy", edit: composeKeys{"services.migrate.image": g.nextImage("migrate")}})
	}
	for _, tag := range []string{"1", "2"}[:g.pick(1, 1, 2)] {
		st := rehearsalOf(tag+g.pick("", "", "-"+string(crashes)), g.pick("2s", "15s"))
		st.edit.set("migrate", "x-deploy.rehearsal.max_duration", g.pick("", "10s"))
		st.host, st.n, st.after = g.intn(len(g.hosts)), g.pick(rehearseAsAdmin, rehearsePrivately), g.between(0, 3*time.Second)
		if g.chance(0.15) {
			st.lasts = g.between(time.Second, 12*time.Second)
		}
		steps = append(steps, st)
	}
	for range g.intn(3) {
		st := g.disturbance("", "db")
		if g.chance(0.1) {
			st = clockStep(&g)
		}
		st.action, st.after = midRehearsal+st.action, g.between(0, 6*time.Second)
		st.host = g.pick(atOperation, atOperation, atPartner, atLeader)
		steps = append(steps, st)
	}
	sc.steps = slices.Concat(sc.steps, steps)
	return sc
}

// rehearsalCase is a scenario, with parts of the names of what it must reach.
type rehearsalCase struct {
	scenario
	want []string
}

func rehearsalCases() map[string]rehearsalCase {
	db := withBackup(dataProject(map[string]string{"db": "[data:" + postgresDirectory + "]"}), "db", "{last: 9}").with(composeKeys{
		"services.db.x-backup.before_deploy": "false", "services.db.deploy.placement.constraints": `["node.hostname != a"]`,
		"services.migrate.image": "migrate:1", "services.migrate.restart": `"no"`, "services.migrate.depends_on.db.condition": "service_healthy",
	})
	alone := db.without("services.db.deploy.placement")
	local := db.with(composeKeys{"services.db.x-backup.to": "[/var/backups/sim]"})
	paired := db.with(composeKeys{"services.db.x-database.standby": "true"})
	backUp, try, long := step{action: "backup", service: "db", n: 1}, rehearsalOf("", "10s"), rehearsalOf("", "100s")
	mid := func(action string, lasts time.Duration) step {
		return step{action: midRehearsal + action, service: "db", after: 7 * time.Second, lasts: lasts}
	}
	but := func(st step, change func(*step)) step { change(&st); return st }
	soon := func(st step) step { st.after = 2 * time.Second; return st }
	edited := func(st step, key, value string) step {
		st.edit = st.edit.with(composeKeys{"services.migrate." + key: value})
		return st
	}
	private := but(try, func(st *step) { st.n = rehearsePrivately })
	slowRelease := deployOf(composeKeys{"services.migrate.image": "migrate:2", "services.migrate.environment.RUNS_FOR": "20s"})
	loseHome := step{action: "failover", service: "db", lasts: 30 * time.Second, background: true}
	during := func(kind state.EventKind) string { return midRehearsal + eventReached(kind) }
	const passed = "rehearsal passed after migrate:1 and migrate:tried"
	of := func(sc scenario, want ...string) rehearsalCase { return rehearsalCase{sc, want} }
	return map[string]rehearsalCase{
		"job with a volume": of(inTurn(1,
			alone.with(composeKeys{"volumes.cache": "{}", "services.migrate.volumes": "[cache:/cache]"}), backUp, private), passed),
		"two at once": of(inTurn(3, local, backUp, try, soon(rehearsalOf("-"+string(crashes), "2s"))),
			passed, "rehearsal failed after migrate:1 and migrate:tried-crash"),
		"too slow":     of(inTurn(1, alone, backUp, edited(try, "x-deploy.rehearsal.max_duration", "5s")), "rehearsal failed"),
		"open release": of(inTurn(1, alone, backUp, slowRelease, soon(try)), passed),
		"release, backup, restore and rollback": of(inTurn(1, alone, backUp, long, soon(slowRelease),
			but(backUp, func(st *step) { st.after = 30 * time.Second }), mid("restore", 0),
			but(mid("rollback", 0), func(st *step) { st.after = 25 * time.Second })),
			passed, during(state.EventReleaseHealthy), during(state.EventBackupDone), during(state.EventRestored), midRehearsal+"roll_back"),
		"prune": of(inTurn(1, alone, backUp, deployOf(composeKeys{"services.db.x-backup.keep": "{last: 1}"}), try, mid("prune", 0)),
			passed, midRehearsal+"prune_now"),
		"failover": of(inTurn(3, paired, backUp, step{action: "switch", service: "db"}, long, soon(loseHome)),
			passed, during(state.EventPrimarySwitched)),
		"lost host of a dump in a bucket": of(inTurn(3, db, backUp, loseHome, but(try, func(st *step) { st.after = 20 * time.Second })), passed),
		"lost host of a dump in a directory": of(inTurn(3, local, backUp, loseHome,
			but(try, func(st *step) { st.after = 20 * time.Second })), "which is lost"),
		"loss of the quorum": of(inTurn(3, db, backUp, but(long, func(st *step) { st.host = 1 }),
			step{action: "kill-daemon", after: 5 * time.Second, lasts: 20 * time.Second},
			step{action: "partition", host: 2, after: time.Second, lasts: 20 * time.Second}), passed),
		"short partition":   of(inTurn(3, db, backUp, try, mid("partition", 20*time.Second)), passed),
		"long partition":    of(inTurn(3, db, backUp, long, mid("partition", 70*time.Second)), "the host sent nothing"),
		"killed daemon":     of(inTurn(3, db, backUp, try, mid("kill-daemon", 5*time.Second)), "truncated"),
		"restart of Docker": of(inTurn(1, alone, backUp, private, mid("restart-engine", 3*time.Second)), "the daemon's log on a has the cause"),
		"interruption":      of(inTurn(3, db, backUp, but(long, func(st *step) { st.lasts = 12 * time.Second })), "context canceled"),
		"full disk":         of(inTurn(3, db, backUp, try, mid("fill-disk", 5*time.Second)), "no space left"),
		"wrong clock": of(inTurn(1, alone, backUp, step{action: "boot-with-clocks", n: -86400, lasts: 40 * time.Second},
			but(backUp, func(st *step) { st.after = 10 * time.Second }), soon(try)), passed),
	}
}

// TestSimRehearsals lets a rehearsal meet each kind of event, and checks how both end.
func TestSimRehearsals(t *testing.T) {
	for name, c := range rehearsalCases() {
		t.Run(name, func(t *testing.T) {
			inParallel(t)
			o := play(t, c.scenario, func(string) bool { return true })
			for _, v := range o.violations {
				t.Errorf("%s%s", v, v.history())
			}
			reached := slices.DeleteFunc(slices.Sorted(maps.Keys(o.reached)), func(s string) bool { return !strings.Contains(s, "rehearsal") })
			for _, want := range c.want {
				if !slices.ContainsFunc(reached, func(s string) bool { return strings.Contains(s, want) }) {
					t.Errorf("the run has not reached %q, only %q", want, reached)
				}
			}
		})
	}
}
