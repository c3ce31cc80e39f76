package databases

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
)

// Board holds the latest sample of each database in the cluster.
type Board struct {
	// now returns the cluster time.
	now func() time.Time

	mu  sync.Mutex
	all map[key]exchange.Database
}

// key identifies a database server.
type key struct{ name, instance string }

// staleAfter is how long a sample is retained if no newer one arrives.
const staleAfter = (maxPauses + 2) * interval

// NewBoard returns an empty Board. The now function returns the cluster time.
func NewBoard(now func() time.Time) *Board {
	return &Board{now: now, all: map[key]exchange.Database{}}
}

// Report records the database samples in a host's report.
func (b *Board) Report(r exchange.Report) {
	if len(r.Databases) == 0 {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	ahead := r.At.Sub(b.now())
	for _, d := range r.Databases {
		d.At = d.At.Add(-ahead)
		b.all[key{d.Name, d.Instance}] = d
	}
}

// All returns the latest samples, sorted by name.
func (b *Board) All() []exchange.Database {
	b.mu.Lock()
	defer b.mu.Unlock()
	now := b.now()
	maps.DeleteFunc(b.all, func(_ key, d exchange.Database) bool { return now.Sub(d.At) > staleAfter })
	return Merge(slices.Collect(maps.Values(b.all)), nil)
}

// Merge combines two lists of samples, sorted by name. If both have the same
// server, own wins.
func Merge(all, own []exchange.Database) []exchange.Database {
	mine := map[key]bool{}
	for _, d := range own {
		mine[key{d.Name, d.Instance}] = true
	}
	merged := slices.Clone(own)
	for _, d := range all {
		if !mine[key{d.Name, d.Instance}] {
			merged = append(merged, d)
		}
	}
	slices.SortFunc(merged, func(a, b exchange.Database) int {
		return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.Instance, b.Instance))
	})
	return merged
}
