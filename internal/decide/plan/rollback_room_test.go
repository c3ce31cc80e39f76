package plan_test

import (
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

// withMemory returns a service with a memory limit in GiB, and an image that prevents a resize in place.
func withMemory(s state.Service, memory int64) state.Service {
	s.Container.Image = s.Name + ":" + s.Hash
	s.Container.Resources.MemoryLimit = memory << 30
	return s
}

func TestRollbackKeepsStatefulInstanceUntilItsReplacementFits(t *testing.T) {
	web := sized("v1", 1, 1)
	w := migrated(t, withMemory(statefulDB("d1"), 6), web)
	good := w.Spec.Revision
	w.release(withMemory(statefulDB("d2"), 1), web)
	w.converge()
	w.hold(5)
	w.spin(3, time.Second)
	w.rollBack(good, false)
	w.spin(20, time.Minute)
	w.wantRunning("db", "d2:1")
	w.wantRelease(state.ReleasePaused, "its replacement would not fit")

	w.hold(1)
	w.converge()
	w.wantRunning("db", "d1:1")
}

// filler returns a service that a test scales out to take a host's free memory.
func filler() state.Service {
	s := sized("f1", 1, 1)
	s.Name = "filler"
	return s
}

// Otherwise the earlier code would take writes for as long as the memory is missing, and the restore would discard them.
func TestRollbackStopsDatabaseThatHoldsUpItsRestore(t *testing.T) {
	shop := func(version string, memory int64) []state.Service {
		all := shopAt(version)
		all[0].Hash = "d" + version
		all[0] = withMemory(all[0], memory)
		return append(all, filler())
	}
	w := migrated(t, shop("v2", 6)...)
	w.release(shop("v3", 1)...)
	w.finishRelease()
	w.must(state.Hold{Service: "filler", Count: new(5)})
	w.spin(3, time.Second)
	w.rollBack(0, true)
	w.spin(20, time.Minute)
	w.wantRunning("db", "")
}

func TestPausedRollbackNamesTheMemoryThatASidecarLacks(t *testing.T) {
	sidecar := func(hash string, memory int64) state.Service {
		s := withMemory(proxy(hash), memory)
		s.Stateful = true
		return s
	}
	w := paired(t, sized("v1", 1, 1), sidecar("p1", 5), filler())
	good := w.Spec.Revision
	w.release(sized("v2", 1, 1), sidecar("p2", 1), filler())
	w.runPairs()
	w.must(state.Hold{Service: "filler", Count: new(5)})
	w.runPairs()
	w.rollBack(good, false)
	w.runPairsFor(300)
	w.wantRunning("proxy", "p2:1")
	w.wantRelease(state.ReleasePaused, "its replacement would not fit")
}
