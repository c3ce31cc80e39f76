package sim

import (
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

// The phases of the restore of a set.
const (
	inSetStop = "stop for a set"
	inSetSwap = "swap of a set"
)

// disturbedSet starts an action that restores a database and uploads, and takes more steps.
func disturbedSet(action string, steps ...step) scenario {
	project := withBackup(migratedProject(), "db", "{last: 9}").with(dataProject(map[string]string{"files": "[/srv/files:/data]"}))
	first := []step{deployOf(composeKeys{"services.web.image": "web:2", "services.migrate.image": "migrate:2"}), {action: "backup-set"}, {action: action}}
	return underLoad(withLargeData(inTurn(3, withFileBackup(project), append(first, steps...)...)))
}

// TestSimSets checks that a set is restored whole or not at all.
func TestSimSets(t *testing.T) {
	testenv.CI(t)
	const loading = string(state.TaskRestore)
	for name, c := range map[string]struct {
		steps    []step
		restores int
	}{
		"undisturbed":               {nil, 2},
		"election during the loads": {[]step{faultDuring("kill-leader", loading)}, 2},
		"election during the swap":  {[]step{faultDuring("kill-leader", inSetSwap)}, 2},
		"power loss during a load":  {[]step{faultDuring("reboot", loading)}, 2},
		"power loss during a swap":  {[]step{faultDuring("reboot", inSetSwap)}, 2},
		"full disk":                 {[]step{{action: "fill-disk", during: loading, after: time.Second, lasts: time.Minute}}, 0},
		"database keeps crashing":   {[]step{{action: "crash-often", service: "db", during: loading, after: time.Second, lasts: time.Minute}}, 0},
		"canceled":                  {[]step{{action: "cancel", during: loading, after: time.Second}}, 0},
	} {
		for _, action := range []string{"restore-set", "rollback-with-data"} {
			t.Run(action+"/"+name, func(t *testing.T) {
				inParallel(t)
				sc := disturbedSet(action, c.steps...)
				sc.repeats = c.restores > 0
				o, restores := playFixed(t, sc), 0
				for _, e := range o.events {
					if e.Kind == state.EventRestored {
						restores++
					}
				}
				if restores != c.restores || !o.reached["begin_set"] || o.reached["stop_writers"] != (restores > 0) {
					t.Errorf("%d stores are restored, want %d as a set", restores, c.restores)
				}
			})
		}
	}
}

func TestSimSetEndsWithoutItsStore(t *testing.T) {
	testenv.CI(t)
	removal := step{action: "deploy", n: 1, edit: composeKeys{"services.files": ""}, during: string(state.TaskRestore), after: time.Second}
	sc := disturbedSet("restore-set", removal)
	// A deploy that takes a backup waits for the restore.
	sc.project = sc.project.with(composeKeys{"services.db.x-backup.before_deploy": "false", "services.files.x-backup.before_deploy": "false"})
	if o := playFixed(t, sc); !o.reached["begin_set"] || o.reached[eventReached(state.EventRestored)] {
		t.Error("a part of the set is restored, or it has not started")
	}
}

// TestSimSetCollisions plays each phase of a set against each intrusion.
func TestSimSetCollisions(t *testing.T) {
	all := setSituations()
	playSeeds(t, seedsToRun(5, len(all)*len(intrusions())), func(seed uint64) scenario { return collideIn(all, seed) })
}

func setSituations() []situation {
	by := func(action string) func(*generator) []step {
		return func(g *generator) []step {
			needBeforeDeploy(g)
			needFileBackups(g)
			if action != "regret" {
				return []step{{action: action}}
			}
			g.project.set("files", "x-backup.before_deploy", "true")
			return []step{{action: action, service: "web", edit: deployAll(g).edit}}
		}
	}
	return []situation{
		{string(state.TaskBackup), "db", by("backup-set")},
		{string(state.TaskRestore), "db", by("restore-set")},
		{inSetStop, "web", by("restore-set")},
		{inSetSwap, "files", by("restore-set")},
		{inSetStop, "db", by("regret")},
	}
}
