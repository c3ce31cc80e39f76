package replica

import (
	"bytes"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/raftstore"
)

// advance applies entries that create a cluster until the replica has the given index.
func advance(t *testing.T, r *Replica, cluster string, index uint64) *Replica {
	t.Helper()
	data, err := state.Encode(state.Proposal{At: time.Now(), Commands: []state.Command{state.CreateCluster{ID: cluster}}})
	if err != nil {
		t.Fatal(err)
	}
	for c, _ := r.Current(); c.Index < index; c, _ = r.Current() {
		r.Apply(raftstore.Entry{Index: c.Index + 1, Data: data})
	}
	return r
}

func borrowFrom(t *testing.T, r, lender *Replica) error {
	t.Helper()
	var snapshot bytes.Buffer
	if err := lender.Lend(&snapshot); err != nil {
		t.Fatal(err)
	}
	return r.Borrow(&snapshot)
}

func TestBorrowedStateLastsOnlyWhileItIsNewest(t *testing.T) {
	r := advance(t, New(), "a", 2)
	wants := func(when string, own, newest uint64) {
		t.Helper()
		c, _ := r.Current()
		n, _, borrowed := r.Newest()
		if routing, _ := (Routing{r}).Current(); routing.Index != newest {
			t.Errorf("%s: routes follow index %d, want %d", when, routing.Index, newest)
		}
		if c.Index != own || n.Index != newest || borrowed != (own < newest) {
			t.Errorf("%s: own index %d, newest %d, borrowed %t, want %d and %d", when, c.Index, n.Index, borrowed, own, newest)
		}
	}
	for _, index := range []uint64{5, 4} {
		if err := borrowFrom(t, r, advance(t, New(), "a", index)); err != nil {
			t.Fatal(err)
		}
		wants("after borrowing", 2, 5)
	}
	if err := borrowFrom(t, r, advance(t, New(), "b", 9)); err == nil {
		t.Error("the state of another cluster is accepted")
	}
	advance(t, r, "a", 3)
	wants("while catching up", 3, 5)
	advance(t, r, "a", 6)
	wants("after catching up", 6, 6)
}
