package supervisor

import (
	"os"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/cluster/membership"
	"github.com/supervisord/supervisord/internal/state"
)

func TestProbeFindsNonvoterThatOutlivedARestore(t *testing.T) {
	t.Parallel()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	a, b, address := newTestHost(t, "a"), newTestHost(t, "b"), freeAddress(t)
	invitation, err := membership.Init(t.Context(), membership.InitOptions{
		StateDir: a.dir, Host: "a", Advertise: freeAddress(t), TokenTTL: time.Hour,
	})
	check(err)
	a.start()
	join := membership.JoinOptions{StateDir: b.dir, Host: "b", Advertise: address, To: invitation.Address, Token: invitation.Token}
	eventually(t, "b joins", func() string {
		if _, err := membership.Join(t.Context(), join); err != nil {
			return err.Error()
		}
		return ""
	})
	b.start()
	expect := func(want bool) {
		t.Helper()
		eventually(t, "a probes b", func() string {
			if why := a.sees(1, 2) + b.sees(1, 2); why != "" {
				return why
			}
			if b.store.Stats().Commit < a.store.Stats().Commit {
				return "b is behind"
			}
			ahead, err := a.node.ProbePoolHost(t.Context(), state.Host{Peer: address})
			if err != nil {
				return err.Error()
			}
			if ahead != want {
				t.Fatalf("ahead is %v, want %v", ahead, want)
			}
			return ""
		})
	}
	expect(false)
	a.stop()
	snapshot := t.TempDir()
	check(os.CopyFS(snapshot, os.DirFS(a.dir)))
	a.start()
	expect(false)
	for range 100 {
		propose(t, a, state.Note{})
	}
	expect(false)
	a.stop()
	a.dir = snapshot
	a.start()
	expect(true)
}
