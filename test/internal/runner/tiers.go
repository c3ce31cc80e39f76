package main

import (
	"fmt"
	"slices"
	"strings"

	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

const (
	// drawn matches the simulations that have stages of their own.
	drawn = "TestSimGenerated|TestSimCollisions"
	// eachPair is the number of runs with which TestSimCollisions plays each collision once.
	eachPair = 0
	// bulky tests check limits with large inputs, which take a minute under the race detector.
	bulky = "TestLongestListOfDomainsCanBeReplicated|TestLargeEntriesAndSnapshotReachAFollower|TestDecompressionBombIsRejected"
	// rareCases start servers of their own for one rare case each, so they run in the release tier. They have no
	// mark, because the stages for newer databases and nginx run them with the default tier.
	rareCases = "TestRealDatabasesRestoreOnNewServer|TestRealDatabasesOutside|TestRedisConfigurations|TestMariaDB.*|" +
		"TestStaleCollationsOfRealPostgres|TestStallLimitWithRealServers|TestRealDumpsAsTextRestore|TestCopyRunsNoCronJobs|" +
		"TestNoPasswordsCreatesNoMySQLAccount|TestANewerClientRestoresIntoAnOlderServer|TestScratchLoadReplacesATemplate|" +
		"TestPgCronRestoresInPlace|TestPostgresWithPeerAuthentication|TestRestoreRejectsAnotherCLibrary|TestRestoreByLocation.*|" +
		"TestInterruptedSwapIsFinishedOnce|TestPostgresRestoresOverOneGiB|TestSettleFitsDefaultSharedMemory|" +
		"TestReplayWithInvalidDatabase|TestRestoreUndoesDropDatabase|TestOldWorkersAreBounded"

	// rareGC saves CPU in tests that allocate much and retain little.
	rareGC = "GOGC=400"

	crashTests = "TestCrashPoints.*"
	buildDeb   = "make --no-print-directory deb"
)

func testStages(c catalog, cores int) []stage {
	return []stage{
		{
			name: "unit", tier: testenv.TierUnit, tests: c.where(of(testenv.TierUnit)), reads: everything,
			env: []string{rareGC}, binaries: cores + 1, parallel: 2,
		},
		{name: "main-job", tier: testenv.TierTest, tests: c.where(of(testenv.TierTest))},
	}
}

// ciStages returns the rest of the gate.
func ciStages(c catalog, cores int) []stage {
	c = c.where(upTo(testenv.TierCI))
	elsewhere := in(strings.Join([]string{pure, commands, simulation, endToEnd, machines}, "|"))
	parts := c.where(not(elsewhere), not(named(crashTests)), not(named(rareCases)))
	isConcurrent, isBulky := in(concurrent), named(bulky)
	raced := func(t test) bool { return isConcurrent(t) && !isBulky(t) }
	return inTier(testenv.TierCI, []stage{
		{name: "lint", setup: []string{"make --no-print-directory lint"}, reads: everything, cpuBound: true},
		// The longest stages that cannot be divided among cores go first.
		simStage("scenarios", c.where(named("TestSimGenerated")), 1, 100),
		simStage("sim", c.where(not(named(drawn))), 1, 10),
		{name: "pure", tests: c.where(in(pure + "|" + commands)), reads: everything, env: []string{rareGC}, parallel: cores, cpuBound: true},
		simStage("collisions", c.where(named("TestSimCollisions")), 1, eachPair),
		{name: "crashes", tests: c.where(named(crashTests)), parallel: 1},
		raceStage("race", parts.where(raced), 1, cores),
		{name: "parts", tests: parts.where(not(raced)), reads: everything, binaries: cores + 1, parallel: 2},
		{name: "e2e", tests: c.where(in(endToEnd), of(testenv.TierUnit, testenv.TierCI)), parallel: cores + 1},
		// The other stages cover the oldest Docker and nginx, which this machine has.
		{name: "hosts", tests: c.where(in(machines), of(testenv.TierCI)), flags: []string{"-hosts.suite=trixie", "-hosts.containerd"}},
	})
}

// releaseStages returns what a release must pass after the gate: the tests of the guarantees, and those of failover,
// faults, setup and upgrades. Every seed is fixed.
func releaseStages(c catalog, cores int) []stage {
	c = c.where(upTo(testenv.TierRelease))
	all := []stage{
		simStage("scenarios-release", c.where(named("TestSimGenerated")), 101, 200),
		simStage("collisions-release", c.where(named("TestSimCollisions")), 1001, eachPair),
		realStage("maintenance", c, "TestMaintenance", "-hosts.rounds=1"),
		realStage("recovery", c, "TestRecovery|TestDatabasesInsideFilesRecovery|TestSmallDisks|TestSetAcrossHosts", ""),
		realStage("requests", c, "TestSessionsAndJobs|TestSleepAcrossHosts", ""),
		realStage("life-cycle", c, "TestHosts", "", buildDeb),
		realStage("faults", c, "TestFaults", ""),
		realStage("failover", c, "TestFailover", ""),
		realStage("setup", c, "TestSetupGrows|TestSetupInterrupted|TestSetupUpgrades", "-hosts.suite=trixie"),
		realStage("upgrade", c, "TestMixedVersions", ""),
		{name: "parts-release", tests: c.where(named(rareCases)), binaries: cores, parallel: 2},
	}
	// Initials divide the tests, so that a new test changes only one stage.
	for n, initials := range []string{"[A-O]", "[^A-O]"} {
		tests := c.where(in(endToEnd), of(testenv.TierRelease), not(onRequest), named("Test"+initials+".*"))
		all = append(all, stage{name: fmt.Sprint("e2e-release-", n+1), tests: tests, parallel: cores + 1})
	}
	return inTier(testenv.TierRelease, all)
}

// fullStages returns the nightly search and the remaining tests.
func fullStages(c catalog, cores, seed int) []stage {
	all := slices.Concat(searchStages(c, cores, seed), platformStages(c), []stage{
		{name: "compat-full", tests: c.where(in("test/compat")), parallel: cores, cpuBound: true},
		{name: "crashes-full", tests: c.where(named(crashTests)), parallel: 1},
		realStage("soak", c, "TestSoak", "-soak.scales=10 -soak.deploys=6 -soak.kills=3"),
		realStage("soak-requests", c, "TestLongRequestsSurviveScalingAndDeploys", "-soak.duration=2m -soak.rate=200"),
		realStage("screenshots", c, "TestScreenshots", "-screenshots=../../dist/screenshots"),
		{name: "restores", tests: c.where(named("TestInterruptedRestores")), parallel: 3},
		{name: "guards", setup: []string{"make --no-print-directory test-guards"}, reads: everything, cpuBound: true},
		{name: "packages", setup: []string{"make --no-print-directory release"}, reads: everything},
	})
	// The race detector makes the daemon several times slower.
	for n, part := range slices.Collect(slices.Chunk(c.where(in(endToEnd), not(onRequest), not(named("TestInterruptedRestores"))), 10)) {
		all = append(all, stage{name: fmt.Sprint("e2e-race-", n+1), tests: part, race: true, parallel: cores})
	}
	return inTier(testenv.TierFull, all)
}

// searchStages returns the stages that draw other cases for each seed.
func searchStages(c catalog, cores, seed int) []stage {
	all := []stage{
		{name: "pure-full", tests: c.where(in(pure+"|"+commands), not(in("test/compat"))), reads: everything, parallel: cores, cpuBound: true},
		raceStage("race-full-1", c.where(in(simulation)), 10, cores),
		raceStage("race-full-2", c.where(not(in(simulation))), 10, cores),
		realStage("chaos", c, "TestChaos", fmt.Sprint("-chaos.duration=12m -chaos.seed=", seed)),
		realStage("year", c, "TestYear", fmt.Sprint("-year.steps=36 -year.seed=", seed)),
		{name: "fuzz", setup: []string{`.ci/fuzz "${FUZZ_SECONDS:-300}"`}, reads: everything},
	}
	// No simulation plays more than 10,000 seeds, so two searches share none.
	first := seed*10_000 + 1
	const placements, clusters = "TestSimGlobal|TestSimSidecars", "TestSimLifecycle|TestSimCluster.*"
	for n, part := range []func(test) bool{named(placements), named(clusters), not(named(placements + "|" + clusters))} {
		all = append(all, simStage(fmt.Sprint("sim-full-", n+1), c.where(not(named(drawn)), part), first, 250))
	}
	for n := range 5 {
		all = append(all,
			simStage(fmt.Sprint("collisions-full-", n+1), c.where(named("TestSimCollisions")), first+2000*n, 2000),
			simStage(fmt.Sprint("scenarios-", n+1), c.where(named("TestSimGenerated")), first+400*n, 400))
	}
	for n := range all {
		all[n].seed = first
	}
	return all
}

const newestPlatform = "-hosts.suite=sid -hosts.containerd"

// platformStages returns a stage for each test on other machines at its full size, and for each newer database.
func platformStages(c catalog) (all []stage) {
	for _, t := range c.where(in("test/hosts"), not(of(testenv.TierUnit)), not(onRequest), not(named("TestNginx"))) {
		all = append(all, realStage("hosts-"+strings.TrimPrefix(t.name, "Test"), c, t.name, "", buildDeb))
	}
	all = append(all,
		realStage("newest-Engine", c, "TestEngine", newestPlatform),
		realStage("newest-Nginx", c, "TestNginx", newestPlatform),
		realStage("newest-Protocols", c, "TestProtocols", newestPlatform),
		realStage("vm", c, "TestVM", "", ".ci/install vm", buildDeb),
		realStage("oldest-Setup", c, "TestSetup", "-hosts.suite=bullseye"),
		realStage("cloud-init", c, "TestCloudInit", "-vm.suite=trixie", ".ci/install vm"))
	for n, s := range all {
		// These tests run the tests of other packages on a host.
		if slices.ContainsFunc(s.tests, named("TestEngine|TestNginx")) {
			all[n].reads = `(internal/host/docker|lbconfig/nginx)/.*`
		}
	}
	for _, image := range []string{"debian13", "newest", "redis8", "postgres18", "across"} {
		all = append(all, stage{
			name: "databases-" + image, setup: []string{".ci/databases " + image},
			reads: `(backup/dump|internal/data|test/e2e|test/hosts)/.*`,
		})
	}
	return all
}

// realStage runs the tests of entire installations that a pattern names, one at a time.
func realStage(name string, c catalog, pattern, flags string, setup ...string) stage {
	return stage{name: name, tests: c.where(in(endToEnd+"|"+machines), named(pattern)), flags: strings.Fields(flags), setup: setup}
}

// simStage plays consecutive seeds of the simulations in c.
func simStage(name string, c catalog, first, runs int) stage {
	return stage{
		name: name, tests: c.where(in(simulation)), replay: true, cpuBound: true,
		flags: []string{fmt.Sprint("-sim.first=", first), fmt.Sprint("-sim.runs=", runs)},
	}
}

// raceStage runs the packages that have concurrency, with the race detector and real parts. Each process
// gets one processor, because the timers of a synctest bubble share one context of the race detector,
// which crashes if two of them fire in parallel (golang/go#78156).
func raceStage(name string, c catalog, seeds, cores int) stage {
	return stage{
		name: name, tests: c.where(not(in(pure + "|" + endToEnd + "|" + machines))), race: true, reads: everything,
		flags: []string{"-test.cpu=1"}, env: []string{fmt.Sprint("SIM_RUNS=", seeds)}, binaries: cores, parallel: 2,
	}
}
