package sim

import (
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"testing"

	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

// coverageRuns is the number of seeds that, with the directed scenarios, use everything that is not
// listed as unreached. The stock runtime needs more, because its order of goroutines varies.
const (
	coverageRuns      = 100
	stockCoverageRuns = 200
	// A fault may excuse the failure of a good release in one of maxExcusedIn seeds.
	maxExcusedIn = 5
)

// unreached maps the command kinds and passes that the seeds need not reach to the reason.
func unreached() map[string]string {
	all := map[string]string{}
	for reason, names := range map[string][]string{
		"the simulated hosts start as members, without certificates": {
			"open_cluster", "add_token", "revoke_token", "admit", "keep_host_certificate", "revoke_host_certificate",
		},
		"TestSimPool and the tests of package pool cover the host pool": {
			"request_machine", "order_machine", "confirm_machine", "drain_machine", "resume_machine", "delete_machine",
			"forget_machine", "record_orphan", "report_pool", "claim_pool", "close_pool", "pass host pool",
		},
		"the tests of package pool and TestHostPool cover rehearsals": {"pass_machine_check", "keep_machine"},
		"it acts only with a host pool, and the TestPool tests of package plan cover its moves": {
			"pass demand",
		},
		"operators act below the API":               {"add_api_token", "revoke_api_token", "sign_out_browsers", "record_audit", "silence_alerts"},
		"no project is adopted from docker compose": {"survey", "adopt", "finish_adoption", "return_adopted", "ignore_foreign", "import_storage"},
		"the modeled CA needs no keys, ACME storage or renewal windows": {
			"sealed", "set_seal_key", "put_blob", "delete_blob", "plan_renewal",
		},
		"it needs a worker with the record of a finished job, which is too rare":       {"resume_worker"},
		"too few seeds reach it to rely on, so TestSimDataOperations does":             {"switch_primary", "vacate_service"},
		"TestSimMaintenance has a schedule, and cancellations are too rare to rely on": {"schedule_maintenance", "cancel_maintenance"},
		"it needs a DNS provider or a receiver":                                        {"plan_publication", "finish_publication", "claim_delivery", "finish_delivery"},
	} {
		for _, name := range names {
			all[name] = reason
		}
	}
	maps.Copy(all, dataUnreached())
	return all
}

// reachable returns every command kind, "pass NAME" for every pass that proposes commands, and the checks of deploys.
func reachable(t *testing.T) (names []string) {
	source, err := os.ReadFile("../../state/command_table.go")
	if err != nil {
		t.Fatal(err)
	}
	for _, match := range regexp.MustCompile(`define\[\w+\]\("(\w+)"`).FindAllSubmatch(source, -1) {
		names = append(names, string(match[1]))
	}
	if len(names) == 0 {
		t.Fatal("state/command_table.go defines no commands")
	}
	for _, p := range plan.Passes() {
		if len(p.Commands) > 0 {
			names = append(names, "pass "+p.Name)
		}
	}
	return append(names, "dry run", "exit code")
}

// checkCoverage fails if the seeds never use a command kind or a planner pass.
func checkCoverage(t *testing.T, s *survey) {
	names, excused := reachable(t), unreached()
	for name := range excused {
		if !slices.Contains(names, name) {
			t.Errorf("%s is listed as unreached, but is no command kind or pass", name)
		}
	}
	complete := s.runs >= coverageRuns && *simSeed < 0 && *simFirst == 1 && *simFeature == ""
	testenv.OnRequest(t, complete, fmt.Sprintf("-sim.runs=%d", coverageRuns))
	if !exactReplay && s.runs < stockCoverageRuns {
		testenv.Inapplicable(t, fmt.Sprintf("on the stock runtime, the coverage of fewer than %d seeds varies", stockCoverageRuns))
	}
	if 2*s.hits.inside <= s.hits.all {
		t.Errorf("only %d of %d faults have hit an operation in progress", s.hits.inside, s.hits.all)
	}
	t.Logf("%4d seeds fail a good release after a fault", s.reached[excusedFailure])
	if s.reached[excusedFailure] > s.runs/maxExcusedIn {
		t.Errorf("%d of %d seeds fail a good release after a fault", s.reached[excusedFailure], s.runs)
	}
	for _, name := range names {
		t.Logf("%4d seeds reach %s", s.reached[name], name)
		if s.reached[name] == 0 && excused[name] == "" {
			t.Errorf("no seed reaches %s: add a feature that does, or list it in unreached with the reason", name)
		}
	}
}
