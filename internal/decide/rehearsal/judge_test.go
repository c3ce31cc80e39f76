package rehearsal

import (
	"fmt"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

func catalogOf(relations ...Relation) Catalog {
	return Catalog{{OID: 1, Name: "app", Size: 1000, Relations: relations}}
}

func table(oid int64, name string, columns ...string) Relation {
	r := Relation{OID: oid, Name: name, File: oid, Indexes: []int64{oid + 100}, Columns: map[string]int{}}
	for n, column := range columns {
		if column != "" {
			r.Columns[column] = n + 1
		}
	}
	return r
}

func observed(base, after Catalog) Observation {
	return Observation{Locks: NewLocks(base), Base: base, Before: base, After: after}
}

func TestRemovals(t *testing.T) {
	partition := table(11, "notes_2025", "id", "text")
	partition.Partition = true
	base := catalogOf(table(10, "notes", "id", "text"), partition)
	for name, k := range map[string]struct {
		after Catalog
		want  []Removal
	}{
		"added column":      {catalogOf(table(10, "notes", "id", "text", "title")), nil},
		"dropped column":    {catalogOf(table(10, "notes", "id", "", "title")), []Removal{{Column: "text"}}},
		"renamed column":    {catalogOf(table(10, "notes", "id", "body")), []Removal{{Column: "text", Renamed: true, RenamedTo: "body"}}},
		"replaced column":   {catalogOf(table(10, "notes", "id", "old", "text")), nil},
		"dropped table":     {catalogOf(), []Removal{{}}},
		"dropped database":  {nil, []Removal{{}}},
		"renamed table":     {catalogOf(table(10, "memos", "id", "text")), []Removal{{Renamed: true, RenamedTo: "memos"}}},
		"view in its place": {catalogOf(table(10, "memos", "id", "text"), table(12, "notes", "id", "text")), nil},
		"narrower view":     {catalogOf(table(10, "memos", "id", "text"), table(12, "notes", "id", "body")), []Removal{{Column: "text"}}},
	} {
		for _, private := range []bool{false, true} {
			want := slices.Clone(k.want)
			for n := range want {
				if want[n].Database, want[n].Table = "app", "notes"; private {
					want[n].RenamedTo = ""
				}
			}
			got := Order{Private: private}.Judge(Run{}, observed(base, k.after), nil)
			if !slices.Equal(got.Removed, want) || got.Result != Passed {
				t.Errorf("%s, private %v: got %s with %+v, want %+v", name, private, got.Result, got.Removed, want)
			}
		}
	}
}

func TestLaterJobReportsOnlyItsOwnChangesToKnownNames(t *testing.T) {
	base := catalogOf(table(10, "notes", "id", "text", "words"))
	seen := observed(base, catalogOf(table(10, "notes", "id")))
	seen.Before = catalogOf(table(10, "notes", "id", "text"), table(20, "a row's value", "id"))
	seen.Locks.Add(Sample{Locks: []Lock{{1, 20, "3/1", "AccessExclusiveLock"}}}, time.Second)
	got := Order{}.Judge(Run{}, seen, nil)
	if !slices.Equal(got.Removed, []Removal{{Database: "app", Table: "notes", Column: "text"}}) || len(got.Tables) != 0 {
		t.Errorf("got %+v", got)
	}
}

func TestLocksCountTheLongestTransaction(t *testing.T) {
	base := catalogOf(table(10, "batches"), table(11, "indexed"), table(12, "reindexed"),
		table(13, "updated"), table(14, "rewritten"), table(15, "free"))
	after := catalogOf(slices.Clone(base[0].Relations)...)
	after[0].Relations[4].File++
	seen := observed(base, after)
	for n := range 6 {
		seen.Locks.Add(Sample{Locks: []Lock{
			{1, 10, fmt.Sprint("3/", n/2), "AccessExclusiveLock"}, {1, 11, "4/1", "ShareLock"},
			{1, 12, "5/1", "ShareLock"}, {1, 112, "5/1", "AccessExclusiveLock"}, {1, 13, "6/1", "RowExclusiveLock"},
			{1, 15, "7/1", "ShareUpdateExclusiveLock"}, {1, 115, "7/1", "RowExclusiveLock"}, {2, 15, "8/1", "AccessExclusiveLock"},
		}}, time.Second)
	}
	want := []Table{
		{"app", "indexed", 0, 6, 0, false}, {"app", "reindexed", 6, 6, 0, false}, {"app", "batches", 2, 2, 0, false},
		{"app", "updated", 0, 0, 6, false}, {"app", "rewritten", 0, 0, 0, true},
	}
	if got := (Order{}).Judge(Run{}, seen, nil).Tables; !slices.Equal(got, want) {
		t.Errorf("got  %+v\nwant %+v", got, want)
	}
}

func TestLimits(t *testing.T) {
	seen := observed(catalogOf(table(10, "notes", "id", "text")), catalogOf(table(10, "notes", "id")))
	seen.Duration, seen.After[0].Size = 3*time.Second, 1500
	seen.Locks.Add(Sample{Locks: []Lock{{1, 10, "3/1", "ShareLock"}}}, 2*time.Second)
	for _, k := range []struct {
		limits state.RehearsalLimits
		want   []Excess
	}{
		{state.RehearsalLimits{}, nil},
		{state.RehearsalLimits{MaxDuration: 3 * time.Second, MaxLock: 2 * time.Second, MaxGrowth: 500, MayDrop: []string{"notes.text"}}, nil},
		{
			state.RehearsalLimits{MaxDuration: 2 * time.Second, MaxLock: time.Second, MaxGrowth: 499, MayDrop: []string{}},
			[]Excess{{"max_duration", 2}, {"max_lock", 1}, {"max_growth", 499}, {"may_drop", 0}},
		},
	} {
		got := Order{}.Judge(Run{Limits: k.limits}, seen, []string{"migrate"})
		if !reflect.DeepEqual(got.Exceeded, k.want) || (got.Result == Failed) != (k.want != nil) {
			t.Errorf("%+v: got %s with %v, want %v", k.limits, got.Result, got.Exceeded, k.want)
		}
	}
}

func TestRemovalBeyondTheListStillFails(t *testing.T) {
	var tables []Relation
	var allowed []string
	for n := range maxListed + 1 {
		tables, allowed = append(tables, table(int64(n), fmt.Sprint(n))), append(allowed, fmt.Sprint(n))
	}
	got := Order{}.Judge(Run{Limits: state.RehearsalLimits{MayDrop: allowed[:maxListed]}}, observed(catalogOf(tables...), nil), nil)
	if got.Result != Failed || len(got.Removed) != maxListed || got.Omitted != 1 {
		t.Errorf("got %s with %d removals, %d omitted", got.Result, len(got.Removed), got.Omitted)
	}
}

func TestFailureIsInconclusiveIfItsControlFailed(t *testing.T) {
	o := Order{Controls: []Run{{Service: "migrate"}, {Service: "seed"}}}
	for _, k := range []struct {
		job, activeFailed string
		code              int
		want              Result
	}{
		{"migrate", "migrate", 1, Inconclusive}, {"migrate", "seed", 1, Failed},
		{"migrate", "migrate", 0, Passed}, {"renamed", "migrate", 1, Inconclusive},
	} {
		seen := observed(nil, nil)
		seen.ExitCode = k.code
		if got := o.Judge(Run{Service: k.job}, seen, []string{k.activeFailed}).Result; got != k.want {
			t.Errorf("%+v: got %s", k, got)
		}
	}
	ranks := []Result{Passed, Inconclusive, Failed}
	for i, a := range ranks {
		for j, b := range ranks {
			if got := Worse(a, b); got != ranks[max(i, j)] {
				t.Errorf("Worse(%s, %s) = %s", a, b, got)
			}
		}
	}
}
