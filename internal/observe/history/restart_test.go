package history

import (
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

func TestReplayedStateRepeatsNoEvent(t *testing.T) {
	dir, now := t.TempDir(), time.Date(2026, 1, 1, 12, 0, 0, 0, time.UTC)
	withEvent := func(c state.Cluster) state.Cluster {
		note := state.Note{Event: state.Event{Kind: state.EventClockSkew, Message: "something"}}
		c, refused := state.Apply(c, c.Index+1, state.Proposal{At: now, Commands: []state.Command{note}})
		if err := state.Refused(refused); err != nil {
			t.Fatal(err)
		}
		return c
	}
	flush := func(k *Recorder, c state.Cluster, settled bool) {
		k.Cluster, k.Settled = fixedState{c}, func() bool { return settled }
		if err := k.flush(); err != nil {
			t.Fatal(err)
		}
	}
	snapshot := withEvent(state.New())
	flush(NewRecorder(RecorderOptions{Dir: dir}), withEvent(snapshot), true)
	restarted := NewRecorder(RecorderOptions{Dir: dir})
	flush(restarted, snapshot, false)
	if events, err := restarted.events.read(snapshot, now, now.Add(time.Hour)); err != nil || len(events) != 2 {
		t.Errorf("read %d events before catching up, %v; want 2", len(events), err)
	}
	flush(restarted, withEvent(withEvent(snapshot)), true)

	var stored []uint64
	if err := restarted.events.scan(dayOf(now), func(e state.Event) { stored = append(stored, e.Seq) }); err != nil || len(stored) != 3 {
		t.Errorf("stored the events %v, %v; want 1, 2 and 3", stored, err)
	}
}
