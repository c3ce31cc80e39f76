package sim

import (
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/state/wording"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

// defect is harm that the product is known to cause.
type defect struct {
	// symptom describes what a user sees.
	symptom string
	// example shows the defect in every run.
	example scenario
}

// knownDefects maps the name of an invariant to the open defect that violates it. Such a violation is
// counted, fails no test and does not end its run. Deleting an entry turns its check into a guard.
func knownDefects() map[string]defect {
	return map[string]defect{
		"returning-host-binds-clients": {
			"A host that returns from a partition binds sticky clients to its own instances, and the other hosts move those clients.",
			inTurn(3, siteProject().with(composeKeys{"services.web.x-ingress": "{hosts: [web.test], port: 4000, sticky: {cookie: session}}"}),
				// The defect needs a race, which not every return has.
				slices.Repeat([]step{{action: "partition", service: "web", during: atRest, lasts: 90 * time.Second}}, 24)...),
		},
	}
}

func isKnownDefect(invariant string) bool {
	_, known := knownDefects()[invariant]
	return known
}

// separateDefects takes the tolerated violations out of a run's violations, and returns their names.
func separateDefects(all []violation) (others []violation, defects map[string]bool) {
	defects = map[string]bool{}
	for _, v := range all {
		if v.tolerated {
			defects[v.invariant] = true
		} else {
			others = append(others, v)
		}
	}
	return others, defects
}

// logDefects reports how many runs have shown each defect. The test runner copies these lines to its summary.
func logDefects(t *testing.T, counts map[string]int, runs int) {
	for _, name := range slices.Sorted(maps.Keys(counts)) {
		t.Logf("known defect: %s in %d of %d runs", name, counts[name], runs)
	}
}

// TestSimKnownDefects fails if an entry of knownDefects has outlived its defect.
func TestSimKnownDefects(t *testing.T) {
	testenv.CI(t)
	for name, d := range knownDefects() {
		t.Run(name, func(t *testing.T) {
			inParallel(t)
			d.example.hurried = true
			o := playFixed(t, d.example)
			if !o.defects[name] {
				for _, e := range o.events {
					t.Log(e.At.Format(time.TimeOnly), wording.Event(e))
				}
				t.Errorf("the example no longer violates the invariant %s: %s\n%s\n"+
					"If the defect is fixed, delete its entry and move the example to directedScenarios.", name, d.symptom, d.example)
			}
		})
	}
}

// siteProject returns a project with one instance of the site web.
func siteProject() composeKeys {
	k := composeKeys{"services.web.x-ingress": "{hosts: [web.test], port: 4000}"}
	addService(k, "web", "web:1")
	return k
}

// migratedProject returns a project with a site, its migration and a database.
func migratedProject() composeKeys {
	k := siteProject().with(dataProject(map[string]string{"db": "[data:" + postgresDirectory + "]"}))
	k.set("migrate", "image", "migrate:1")
	k.set("migrate", "depends_on.db.condition", "service_started")
	k.set("web", "depends_on.migrate.condition", "service_completed_successfully")
	return k
}

func webImage(image string) composeKeys { return composeKeys{"services.web.image": image} }

func withFileBackup(project composeKeys) composeKeys {
	return withBackup(project, "files", "{last: 9}").with(composeKeys{"services.files.x-backup.engine": "files"})
}

func underLoad(sc scenario) scenario {
	sc.rate = 15
	return sc
}

func withLargeData(sc scenario) scenario {
	sc.large = true
	return sc
}
