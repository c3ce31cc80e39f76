package state_test

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/supervisord/supervisord/internal/state"
)

func TestTableBehavesLikeASortedMap(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var table state.Table[int]
		model := map[string]int{}
		key := rapid.StringMatching(`[ab/]{0,3}`)
		for n := range rapid.IntRange(0, 30).Draw(t, "changes") {
			if k := key.Draw(t, "key"); rapid.IntRange(0, 2).Draw(t, "kind") == 0 {
				table = table.Delete(k)
				delete(model, k)
			} else {
				table, model[k] = table.Put(k, n), n
			}
		}
		sorted, prefix := slices.Sorted(maps.Keys(model)), key.Draw(t, "prefix")
		var got []string
		for k := range table.Prefix(prefix) {
			got = append(got, k)
		}
		want := slices.DeleteFunc(slices.Clone(sorted), func(k string) bool { return !strings.HasPrefix(k, prefix) })
		if !slices.Equal(got, want) {
			t.Errorf("keys with the prefix %q: got %q, want %q", prefix, got, want)
		}
		if k, v, ok := table.First(); ok != (len(model) > 0) || (ok && (k != sorted[0] || v != model[k])) {
			t.Errorf("First = %q, %d, %v in %v", k, v, ok, model)
		}
		var read state.Table[int]
		data, err := json.Marshal(table)
		if err == nil {
			err = json.Unmarshal(data, &read)
		}
		if err != nil || read.Len() != len(model) || !maps.Equal(maps.Collect(read.All()), model) {
			t.Errorf("%v is stored as %s and read as %v: %v", model, data, maps.Collect(read.All()), err)
		}
	})
}

func TestTableKeepsItsStoredForm(t *testing.T) {
	var empty state.Table[error]
	for want, table := range map[string]state.Table[error]{`[]`: empty, `[{"k":"a","v":null}]`: empty.Put("a", nil)} {
		if got, err := json.Marshal(table); err != nil || string(got) != want {
			t.Errorf("got %s, %v; want %s", got, err, want)
		}
	}
}
