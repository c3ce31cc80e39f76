package main

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/supervisord/supervisord/internal/testenv"
)

// A stage is the unit in which tests are selected, reported and remembered.
type stage struct {
	name string
	tier testenv.Tier
	// setup holds shell commands that run first. They can be all that the stage does. A command that
	// several stages share runs once.
	setup []string
	tests catalog
	// flags and env are added to the flags and the environment of the test binaries.
	flags, env []string
	race       bool
	// binaries is the number of test binaries that run at once, and parallel is the number of tests in
	// each. Their product stays near the number of cores, so that no timer of the product starves.
	binaries, parallel int
	// cpuBound marks a stage that does not depend on real time. It can run on the CPU that other
	// stages leave idle, and its failures are never retried.
	cpuBound bool
}

// tools lists the functions that are in no tier, because they write files or need input from outside the
// repository.
func tools() map[string]string {
	const fixture, traces = "writes a fixture", "needs request traces; see make test-traces"
	return map[string]string{
		"autoscale.TestTraces":                                  traces,
		"supervisor/plan.TestPoolTraces":                        traces,
		"supervisor/compose.TestThirdPartyComposeFiles":         "needs compose files; see make test-compose-files",
		"supervisor/certs.TestHook":                             "is the DNS hook of other tests",
		"backup/dump.TestPostgresOfAnotherRelease":              "runs in a container of the stage databases-across",
		"test/e2e.TestRehearsalOfMajorUpgrade":                  "runs in the stage databases-postgres18",
		"supervisor/state.TestWriteTheLogOfTakeovers":           fixture,
		"supervisor/state.TestWriteStoreLog":                    fixture,
		"supervisor/state.TestWriteRollbackLog":                 fixture,
		"supervisor/state.TestWriteDropLog":                     fixture,
		"supervisor/state.TestWritePruningLog":                  fixture,
		"supervisor/state.TestCertificateCommandsKeepTheirForm": fixture,
		"test/e2e.TestRecordStoredBackups":                      fixture,
		"test/upgrade.TestRecordFixture":                        fixture,
	}
}

func in(pattern string) func(test) bool {
	packages := regexp.MustCompile("^(" + pattern + ")$")
	return func(t test) bool { return packages.MatchString(t.pkg) }
}

func named(pattern string) func(test) bool {
	names := regexp.MustCompile("^(" + pattern + ")$")
	return func(t test) bool { return names.MatchString(t.name) }
}

func of(tiers ...testenv.Tier) func(test) bool {
	return func(t test) bool { return slices.Contains(tiers, t.tier) }
}

func not(holds func(test) bool) func(test) bool { return func(t test) bool { return !holds(t) } }

func onRequest(t test) bool { return t.onRequest }

// The kinds of packages.
const (
	// pure packages have no concurrency. The race detector would only slow them down.
	pure = `autoscale(/.*)?|cmd/supervisord(/internal/(kubernetes|reference|surface))?|internal/(imagestream|logfilter|quote)|` +
		`lbconfig(/accesslog)?|test/compat(/.*)?|supervisor/(api/internal/scalekeys|capacity|compose|compose/draft|compose/values|` +
		`internal/(diff|postgres/failover|symptoms)|plan|problems|seal|state|wording)`
	// commands runs with the pure packages too, because it skips its CPU-bound scripts under the race detector.
	commands = `cmd/supervisord/internal/commands`
	// endToEnd packages run entire installations on this machine.
	endToEnd = `test/(conformance|e2e|upgrade)`
	// machines are the packages that boot other machines.
	machines = `test/(hosts|vm)`
)

// allStages returns the stages of all tiers, in the order in which they run.
func allStages(c catalog, cores int) []stage {
	c = c.where(func(t test) bool { return tools()[t.String()] == "" })
	return slices.Concat([]stage{
		// The quick tests are short-lived and small, so collecting garbage less often saves CPU.
		{name: "unit", tier: testenv.TierUnit, tests: c.where(of(testenv.TierUnit)), env: []string{"GOGC=400"}, binaries: cores + 1, parallel: 2},
		{name: "main-job", tier: testenv.TierTest, tests: c.where(of(testenv.TierTest))},
	}, ciStages(c.where(not(of(testenv.TierFull))), cores), fullStages(c, cores))
}

// drawn matches the simulations that have stages of their own.
const drawn = "TestSimGenerated|TestSimCollisions"

func ciStages(c catalog, cores int) []stage {
	const tier = testenv.TierCI
	sim := c.where(in("supervisor"), named("TestSim.*"))
	return []stage{
		{name: "lint", tier: tier, setup: []string{"make --no-print-directory lint"}, cpuBound: true},
		{name: "pure", tier: tier, tests: c.where(in(pure + "|" + commands)), parallel: cores, cpuBound: true},
		{name: "sim", tier: tier, tests: sim.where(not(named(drawn))), flags: []string{"-sim.runs=25"}, parallel: cores, cpuBound: true},
		// The check of the coverage needs the first 200 scenarios.
		{
			name: "scenarios", tier: tier, tests: sim.where(named("TestSimGenerated")),
			flags: []string{"-sim.runs=200"}, parallel: cores, cpuBound: true,
		},
		// The seeds go through all collisions twice.
		{
			name: "collisions", tier: tier, tests: sim.where(named("TestSimCollisions")),
			flags: []string{"-sim.runs=1000"}, parallel: cores, cpuBound: true,
		},
		// Under the race detector, these tests try only a sample of the file operations.
		{name: "crashes", tier: tier, tests: c.where(named("TestCrashPoints.*")), parallel: 1},
		raceStage("race", tier, c, 1, cores),
		{name: "e2e", tier: tier, tests: c.where(in(endToEnd), of(testenv.TierUnit, tier)), parallel: cores + 1},
		// The other stages cover the oldest Docker and nginx, which this machine has.
		{name: "hosts", tier: tier, tests: c.where(in(machines), of(tier)), flags: []string{"-hosts.suite=trixie", "-hosts.containerd"}},
	}
}

// raceStage runs the packages that have concurrency, with the race detector and real parts. Each process
// gets one processor, because the timers of a synctest bubble share one context of the race detector,
// which crashes if two of them fire in parallel (golang/go#78156).
func raceStage(name string, tier testenv.Tier, c catalog, seeds, cores int) stage {
	return stage{
		name: name, tier: tier, tests: c.where(not(in(pure + "|" + endToEnd + "|" + machines))), race: true,
		flags: []string{"-test.cpu=1"}, env: []string{fmt.Sprint("SIM_RUNS=", seeds)}, binaries: cores, parallel: 2,
	}
}

// fullStages returns stages that each take at most 20 minutes on two cores.
func fullStages(c catalog, cores int) (all []stage) {
	const tier, deb = testenv.TierFull, "make --no-print-directory deb"
	add := func(s stage) {
		s.tier = tier
		all = append(all, s)
	}
	add(stage{name: "pure-full", tests: c.where(in(pure+"|"+commands), not(in("test/compat"))), parallel: cores, cpuBound: true})
	add(stage{name: "compat-full", tests: c.where(in("test/compat")), parallel: cores, cpuBound: true})
	add(stage{name: "crashes-full", tests: c.where(named("TestCrashPoints.*")), parallel: 1})
	add(raceStage("race-full-1", tier, c.where(in("supervisor")), 10, cores))
	add(raceStage("race-full-2", tier, c.where(not(in("supervisor"))), 10, cores))
	const placements, clusters = "TestSimGlobal|TestSimSidecars", "TestSimLifecycle|TestSimCluster.*"
	for n, part := range []func(test) bool{named(placements), named(clusters), not(named(placements + "|" + clusters))} {
		add(stage{
			name: fmt.Sprint("sim-full-", n+1), tests: c.where(in("supervisor"), named("TestSim.*"), not(named(drawn)), part),
			flags: []string{"-sim.runs=250"}, parallel: cores, cpuBound: true,
		})
	}
	addSeeds := func(name, test string, seedsPerStage int) {
		for n := range 5 {
			add(stage{
				name: fmt.Sprint(name, "-", n+1), tests: c.where(in("supervisor"), named(test)), parallel: cores, cpuBound: true,
				flags: []string{fmt.Sprint("-sim.runs=", seedsPerStage), fmt.Sprint("-sim.first=", 1+seedsPerStage*n)},
			})
		}
	}
	addSeeds("collisions-full", "TestSimCollisions", 2000)
	addSeeds("scenarios", "TestSimGenerated", 400)
	// The race detector makes the daemon several times slower.
	for n, part := range slices.Collect(slices.Chunk(c.where(in(endToEnd), not(onRequest)), 10)) {
		add(stage{name: fmt.Sprint("e2e-race-", n+1), tests: part, race: true, parallel: cores})
	}
	for _, t := range c.where(in(machines), not(of(testenv.TierUnit)), not(named("TestChaos|TestYear|TestNginx")), not(in("test/vm"))) {
		add(stage{name: "hosts-" + strings.TrimPrefix(t.name, "Test"), setup: []string{deb}, tests: catalog{t}})
	}
	for _, t := range c.where(in(machines), named("TestProtocols|TestNginx|TestEngine")) {
		add(stage{
			name: "newest-" + strings.TrimPrefix(t.name, "Test"), tests: catalog{t},
			flags: []string{"-hosts.suite=sid", "-hosts.containerd"},
		})
	}
	for _, s := range []struct{ name, test, flags string }{
		{"soak", "TestSoak", "-soak.scales=10 -soak.deploys=6 -soak.kills=3"},
		{"soak-requests", "TestLongRequestsSurviveScalingAndDeploys", "-soak.duration=2m -soak.rate=200"},
		{"screenshots", "TestScreenshots", "-screenshots=../../dist/screenshots"},
		{"chaos", "TestChaos", "-chaos.duration=12m"},
		{"year", "TestYear", "-year.steps=10"},
	} {
		add(stage{name: s.name, tests: c.where(in(endToEnd+"|"+machines), named(s.test)), flags: strings.Fields(s.flags)})
	}
	add(stage{name: "vm", setup: []string{".ci/install vm", deb}, tests: c.where(in("test/vm"), not(named("TestCloudInit")))})
	add(stage{
		name: "cloud-init", setup: []string{".ci/install vm"},
		tests: c.where(named("TestCloudInit")), flags: []string{"-vm.suite=trixie"},
	})
	for _, image := range []string{"debian13", "newest", "redis8", "postgres18", "across"} {
		add(stage{name: "databases-" + image, setup: []string{".ci/databases " + image}})
	}
	add(stage{name: "release", setup: []string{"make --no-print-directory release"}, cpuBound: true})
	add(stage{name: "fuzz", setup: []string{`.ci/fuzz "${FUZZ_SECONDS:-300}"`}, cpuBound: true})
	return all
}

// selectStages returns the stages that the arguments name. The name of a tier stands for the stages of
// its make target: "test" includes "unit", and "full" includes every stage. "2/4" is the second of four
// parts of all stages, for running them on several machines.
func selectStages(all []stage, arguments []string) (selected []stage, err error) {
	used := map[string]bool{}
	for n, s := range all {
		var matches bool
		for _, argument := range arguments {
			var part, parts int
			_, notPart := fmt.Sscanf(argument, "%d/%d", &part, &parts)
			tier := testenv.Tier(argument)
			if namesStage(argument, s, all) || tier == s.tier || tier == testenv.TierFull ||
				tier == testenv.TierTest && tier.Includes(s.tier) || notPart == nil && parts > 0 && n%parts == part-1 {
				matches, used[argument] = true, true
			}
		}
		if matches {
			selected = append(selected, s)
		}
	}
	for _, argument := range arguments {
		if !used[argument] {
			return nil, fmt.Errorf("unknown stage %q: expected unit, test, ci, full, or a stage from .ci/test list", argument)
		}
	}
	return selected, nil
}

// namesStage reports whether an argument is the name of s. "e2e-race" stands for e2e-race-1, e2e-race-2
// and so on, unless a stage has exactly that name.
func namesStage(argument string, s stage, all []stage) bool {
	if slices.ContainsFunc(all, func(other stage) bool { return other.name == argument }) {
		return s.name == argument
	}
	return strings.TrimRight(s.name, "0123456789") == argument+"-"
}
