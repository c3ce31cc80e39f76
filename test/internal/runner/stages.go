package main

import (
	"fmt"
	"slices"
	"strings"

	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/test/internal/replay"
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
	// replay builds the tests with the runtime on which a seed replays exactly.
	replay bool
	// seed selects the cases of property tests. The default is 1.
	seed int
	// reads is a regular expression for the files that the stage uses, other than the product and its tests.
	reads string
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
		"autoscale.TestTraces":                                traces,
		"internal/decide/plan.TestPoolTraces":                 traces,
		"internal/project/compose.TestThirdPartyComposeFiles": "needs compose files; see make test-compose-files",
		"internal/ingress/certs.TestHook":                     "is the DNS hook of other tests",
		"backup/dump.TestPostgresOfAnotherRelease":            "runs in a container of the stage databases-across",
		"test/hosts.TestCommandTimes":                         "is a benchmark",
		"test/e2e.TestRehearsalOfMajorUpgrade":                "runs in the stage databases-postgres18",
		"internal/state.TestWriteAdoptionLog":                 fixture,
		"internal/state.TestWriteStoreLog":                    fixture,
		"internal/state.TestWriteRollbackLog":                 fixture,
		"internal/state.TestWriteDropLog":                     fixture,
		"internal/state.TestWritePruningLog":                  fixture,
		"internal/state.TestCertificateCommandsKeepTheirForm": fixture,
		"test/e2e.TestRecordStoredBackups":                    fixture,
		"test/upgrade.TestRecordFixture":                      fixture,
	}
}

func in(pattern string) func(test) bool {
	packages := matcher(pattern)
	return func(t test) bool { return packages(t.pkg) }
}

func named(pattern string) func(test) bool {
	names := matcher(pattern)
	return func(t test) bool { return names(t.name) }
}

func of(tiers ...testenv.Tier) func(test) bool {
	return func(t test) bool { return slices.Contains(tiers, t.tier) }
}

func upTo(tier testenv.Tier) func(test) bool {
	return func(t test) bool { return tier.Includes(t.tier) }
}

func not(holds func(test) bool) func(test) bool { return func(t test) bool { return !holds(t) } }

func onRequest(t test) bool { return t.onRequest }

// The kinds of packages.
const (
	// pure packages have no concurrency. The race detector would only slow them down.
	pure = `autoscale(/.*)?|cmd/supervisord(/internal/(kubernetes|reference|surface))?|lbconfig(/accesslog)?|test/compat(/.*)?|` +
		`internal/(base/(imagestream|logfilter|text)|cluster/seal|data/failover|decide/.*|project/(compose|draft)|state(/wording)?)`
	// commands runs with the pure packages too, because it skips its CPU-bound scripts under the race detector.
	commands = `cmd/supervisord/internal/commands(/.*)?`
	// concurrent packages own most goroutines that share the daemon's data. The gate runs them under the race detector.
	concurrent = `backup(/sink)?|raftstore(/wire)?|supervisor(/api)?|internal/(node|server(/(listen|notify))?|helper/relay|` +
		`data/(locks|pitr|standby|tasks)|ingress/(balance|callback|certs|customers)|project/deploy|` +
		`host/(agent|images|instances|names|network)|observe/(appmetric|databases|health|history|sample|telemetry)|` +
		`cluster/(lead|membership|peer|pool|replica|session))`
	// simulation runs entire clusters in virtual time.
	simulation = replay.Package
	// endToEnd packages run entire installations on this machine.
	endToEnd = `test/(conformance|e2e|upgrade)`
	// machines are the packages that boot other machines.
	machines = `test/(hosts|vm)`
)

// everything is the value of reads for a stage that checks the documentation or the layout of the source.
const everything = ".*"

// allStages returns the stages of all tiers, in the order in which they start. seed selects the cases of the full tier.
func allStages(c catalog, cores, seed int) []stage {
	c = c.where(func(t test) bool { return tools()[t.String()] == "" })
	return slices.Concat(testStages(c, cores), ciStages(c, cores), releaseStages(c, cores), fullStages(c, cores, seed))
}

func inTier(tier testenv.Tier, stages []stage) []stage {
	for n := range stages {
		stages[n].tier = tier
	}
	return stages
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
				(tier == testenv.TierTest && tier.Includes(s.tier)) || (notPart == nil && parts > 0 && n%parts == part-1) {
				matches, used[argument] = true, true
			}
		}
		if matches {
			selected = append(selected, s)
		}
	}
	for _, argument := range arguments {
		if !used[argument] {
			return nil, fmt.Errorf("unknown stage %q: expected unit, test, ci, release, full, or a stage from .ci/test list", argument)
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
