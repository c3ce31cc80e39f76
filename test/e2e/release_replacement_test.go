package e2e_test

import (
	"errors"
	"fmt"
	"testing"

	"github.com/supervisord/supervisord/internal/demo"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/test/internal/script"
)

// The host has memory for three instances, and the load needs four.
func TestRolloutAndRollbackFinishWithFullMemory(t *testing.T) {
	testenv.Full(t)
	t.Parallel()
	g := newGated(t, "crowded")
	g.launch("services:\n  idle: {image: \"" + g.image + "\", restart: always, deploy: {replicas: 0}}\n")
	status, err := g.Client.Status(g.ctx)
	if err != nil {
		t.Fatal(err)
	}
	keys := byLoad + fmt.Sprintf("    deploy: {resources: {limits: {memory: %dM}}, update_config: {monitor: 1s}}\n",
		status.Hosts[0].Memory>>20*2/7)
	file := func(version string) string {
		return g.backend(version, keys, script.Note("start "+version), script.Await(version))
	}
	g.setLoad(2)
	g.control.Open("v1")
	g.startDeploy(file("v1")).exits(0, "revision 2 is healthy")
	g.servedBy(2, "v1")

	// The first new instance takes the last memory, and then the load rises.
	deploy := g.startDeploy(file("v2"))
	g.notes("start v1, start v1, start v2")
	g.setLoad(4)
	g.eventually("wait for the scale-out", func() string {
		if service := g.service(); service.Desired != 4 {
			return service.Sentence
		}
		return ""
	})
	_, end := g.lightLoad(demo.LoadOptions{Open: true, Rate: 40, Fresh: 0.5})
	g.control.Open("v2")
	deploy.exits(0, "revision 3 is healthy")
	g.servedBy(3, "v2")

	g.background("", "rollback").exits(0, "revision 4 is healthy")
	g.servedBy(3, "v1")
	g.startDeploy(file("v2")).exits(0, "revision 5 is healthy")
	g.servedBy(3, "v2")
	lossless(t, end())
}

// The scheduler continues after SIGTERM until the test lets it exit.
func TestStopFirstNeverOverlaps(t *testing.T) {
	testenv.Full(t)
	t.Parallel()
	g := newGated(t, "scheduler")
	file := func(version string) string {
		onTerm := script.Note("stop "+version) + "; " + script.Await("exit") + "; " + script.Note("exit "+version)
		return `services:
  scheduler:
    image: ` + g.image + `
    restart: always
    stop_grace_period: 20m
    deploy: {update_config: {order: stop-first, monitor: 1s}}
` + g.control.Keys("trap '"+onTerm+"; exit 0' TERM", script.Note("start "+version), script.Await("never"))
	}
	g.launch(file("v1"))
	g.notes("start v1")
	old := g.soleInstance("scheduler", state.Ready)
	stillAlone := func() {
		t.Helper()
		for _, i := range g.instances() {
			if i.ID != old.ID {
				t.Fatalf("%s is %s while %s still runs", i.Name, i.Phase, old.Name)
			}
		}
	}

	g.startDeploy(file("v2"))
	g.notes("start v1, stop v1")
	stillAlone()
	// Another change does not lift the wait.
	deploy := g.startDeploy(file("v3"))
	g.event(state.EventSpecAccepted, "revision 3 is active")
	stillAlone()
	deploy.waits()

	g.control.Open("exit")
	deploy.exits(0, "revision 3 is healthy")
	g.notes("start v1, stop v1, exit v1, start v3")
}

// A new version crashes at startup until the test opens its gate.
func TestPausedReleaseKeepsGoodRevisionUntilResumed(t *testing.T) {
	testenv.Full(t)
	t.Parallel()
	g := newGated(t, "halted")
	const keys = byLoad + "    deploy: {update_config: {monitor: 1s, failure_action: pause}}\n"
	file := func(version string) string { return g.backend(version, keys, script.IsOpen(version)+" || exit 3") }
	stillPaused := func() {
		t.Helper()
		all, err := g.Client.Releases(g.ctx)
		if err != nil || all.Releases[0].State != state.ReleasePaused {
			t.Fatalf("the revisions are %+v, %v", all.Releases, err)
		}
	}
	g.setLoad(1)
	g.control.Open("v1")
	g.launch(file("v1"))
	g.startDeploy(file("v2")).exits(1, "paused")

	// From here on v2 would work, but no operator has asked for another attempt.
	only := g.servedBy(1, "v1")[0]
	g.control.Open("v2")
	g.crash(only)
	g.servedBy(1, "v1")
	if err := errors.Join(g.Stop(), g.Start(g.ctx)); err != nil {
		t.Fatal(err)
	}
	g.setLoad(2)
	g.servedBy(2, "v1")
	stillPaused()
	g.background("", "deploy", "--resume").exits(0, "is healthy")
	g.servedBy(2, "v2")

	// A deploy of the same file also resumes a release.
	g.startDeploy(file("v3")).exits(1, "paused")
	g.servedBy(2, "v2")
	g.control.Open("v3")
	stillPaused()
	g.startDeploy(file("v3")).exits(0, "is healthy")
	g.servedBy(2, "v3")
}
