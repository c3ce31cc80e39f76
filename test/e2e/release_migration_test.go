package e2e_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

const twoReplicas = "    deploy: {replicas: 2, update_config: {monitor: 1s}}\n"

func TestOldVersionIsRepairedAndScaledOutDuringMigration(t *testing.T) {
	testenv.Full(t)
	t.Parallel()
	g := newGated(t, "repaired")
	g.setLoad(1)
	g.control.Open("migrate-v1")
	g.launch(g.migrating("v1", shortMonitor+byLoad))
	only := g.servedBy(1, "v1")[0]

	deploy := g.startDeploy(g.migrating("v2", shortMonitor+byLoad))
	g.notes("start v1, end v1, start v2")
	g.crash(only)
	g.servedBy(1, "v1")
	g.answers()
	g.setLoad(2)
	g.servedBy(2, "v1")
	deploy.waits()

	// The crash of an old instance does not count against the release.
	g.control.Open("migrate-v2")
	deploy.exits(0, "revision 2 is healthy")
	g.servedBy(2, "v2")
	g.notes("start v1, end v1, start v2, end v2")
}

func TestPromotionWaitsForMigration(t *testing.T) {
	testenv.Full(t)
	t.Parallel()
	g := newGated(t, "promoted")
	g.control.Open("migrate-v1")
	g.launch(g.migrating("v1", twoReplicas))
	old := g.servedBy(2, "v1")
	g.deploys(g.migrating("v2", twoReplicas), 0, "the canary receives", "--canary", "10%")
	g.notes("start v1, end v1")

	promote := g.background("", "promote", "--force")
	g.notes("start v1, end v1, start v2")
	promote.waits()
	g.control.Open("migrate-v2")
	promote.exits(0, "is healthy")
	g.servedBy(2, "v2")
	g.notes("start v1, end v1, start v2, end v2")

	completions := g.eventsAbout(g.job, state.EventJobCompleted)
	migrated := completions[len(completions)-1]
	drains := slices.Concat(g.eventsAbout(g.name, state.EventInstanceReserved), g.eventsAbout(g.name, state.EventInstanceDraining))
	for _, i := range old {
		n := slices.IndexFunc(drains, func(e state.Event) bool { return e.Instance == i.Name })
		if n < 0 || drains[n].Seq < migrated.Seq {
			t.Errorf("%s was not drained after event %d, the end of the migration: %+v", i.Name, migrated.Seq, drains)
		}
	}
}

func TestSecondDeployWaitsForRunningMigration(t *testing.T) {
	testenv.Full(t)
	t.Parallel()
	g := newGated(t, "queued")
	g.control.Open("migrate-v1")
	g.launch(g.migrating("v1", shortMonitor))
	g.startDeploy(g.migrating("v2", shortMonitor))
	const started = "start v1, end v1, start v2"
	g.notes(started)
	migration := g.soleInstance(g.job, state.Ready)

	second := g.startDeploy(g.migrating("v3", shortMonitor))
	g.eventually("wait until the second deploy names the migration", func() string {
		second.waits()
		g.notes(started)
		output := second.output.String()
		if slices.ContainsFunc(strings.Split(output, "\n"), func(line string) bool {
			return strings.Contains(line, "waiting for") && strings.Contains(line, migration.Name)
		}) {
			return ""
		}
		return "its output is " + output
	})
	g.control.Open("migrate-v2")
	g.notes(started + ", end v2, start v3")
	g.servedBy(1, "v1")

	// A revision that changes only another service does not run the migration again.
	third := g.startDeploy(g.migrating("v3", twoReplicas))
	g.event(state.EventSpecAccepted, "revision 4 is active")
	g.control.Open("migrate-v3")
	third.exits(0, "revision 4 is healthy")
	g.servedBy(2, "v3")
	g.notes(started + ", end v2, start v3, end v3")
}

// Each version responds only to its own health check path.
func TestOldInstancesKeepTheirHealthCheckDuringRelease(t *testing.T) {
	testenv.Full(t)
	t.Parallel()
	g := newGated(t, "checked")
	file := func(version string) string {
		return fmt.Sprintf(`services:
  checked:
    image: %s
    environment: {INSTANCE: %s}
    x-ingress: {hosts: [_], port: 4000, health: {path: /health/%[2]s, every: 1s}}
`, buildApp(t), version) + shortMonitor + g.migration(version)
	}
	g.control.Open("migrate-v1")
	g.launch(file("v1"))
	old := g.servedBy(1, "v1")[0]

	deploy := g.startDeploy(file("v2"))
	g.notes("start v1, end v1, start v2")
	checks := func(i state.Instance) int {
		log := g.onContainer("logs", i)
		if strings.Contains(log, "/health/v2") {
			t.Fatalf("%s runs v1, but got the health check of v2:\n%s", i.Name, log)
		}
		return strings.Count(log, "/health/v1")
	}
	before := checks(old)
	g.eventually("wait for two more health checks", func() string {
		if n := checks(old) - before; n < 2 {
			return fmt.Sprint("got ", n)
		}
		return ""
	})
	g.crash(old)
	if replacement := g.servedBy(1, "v1")[0]; checks(replacement) == 0 {
		t.Errorf("%s is ready without a health check", replacement.Name)
	}

	g.control.Open("migrate-v2")
	deploy.exits(0, "revision 2 is healthy")
	g.servedBy(1, "v2")
}
