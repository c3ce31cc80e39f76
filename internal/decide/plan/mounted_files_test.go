package plan_test

import (
	"testing"

	"github.com/supervisord/supervisord/internal/state"
)

func TestServiceWithAWritableFileRollsOutStartFirstOnItsHost(t *testing.T) {
	s := web("v1", 1)
	s.Stateful = true // as an earlier version read the file
	w := healthy(t, s)
	w.host("b")
	s.Stateful, s.MountedFiles = false, []string{"/srv/app.conf"}
	w.release(s)
	w.runToRest()
	if here := w.OnHost("a"); len(here) != 1 || here[0].PlacedAt != epoch {
		t.Fatalf("the instance was replaced: %+v", here)
	}
	s.Hash, s.Container.Image = "v2", "web:v2"
	w.release(s)
	w.wants(w.round(), "place web-2 v2 on a")
	w.ready()
	w.wants(w.round(), "drain web-1 v1")
	w.runToRest()

	// With the file mounted read-only, the loss of its host does not stop the service.
	s.MountedFiles = nil
	w.release(s)
	w.must(state.LoseHost{Name: "a"})
	w.runToRest()
	w.wantsLayout("b:v2")
}
