package problems

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

// DataRewound means that the data of a service has gone back in time without a restore.
const DataRewound Key = "data_rewound"

func (v View) rewinds() (all []Problem) {
	for scale := range v.Cluster.Scales.Values() {
		name := scale.Service
		if _, defined := v.Cluster.Service(name); !defined || scale.Rewind.Host == "" {
			continue
		}
		p := Problem{
			Key: DataRewound, Severity: state.SeverityError, Subject: AboutService.Subject(name), Since: scale.Rewind.Since,
			Summary: fmt.Sprintf("the data of %s on %s has gone back in time, probably to a snapshot", name, scale.Rewind.Host),
			Hint:    fmt.Sprintf("to continue with the older data, %s, run supervisord data accept %s", olderDataLacks(scale.Rewind), name),
		}
		if scale.Rewind.Held {
			p.Summary += ", so " + name + " is kept from running"
		}
		if ways := v.waysToNewerData(scale); len(ways) > 0 {
			p.Hint = strings.Join(ways, "; ") + "; " + p.Hint
		}
		all = append(all, p)
	}
	return all
}

// waysToNewerData returns a hint for each source of the data that a rewind has lost.
func (v View) waysToNewerData(scale state.Scale) (ways []string) {
	c := v.Cluster.For(scale.Service)
	name := scale.Service
	if !scale.Rewind.Held {
		if c.Spec.BackupOf(name) == nil {
			return nil
		}
		return []string{"to find a newer backup, run supervisord backup list " + name}
	}
	if p, _ := c.Pairs.Get(name); p.Standby.Stage == state.StandbyBuilt {
		ways = append(ways, fmt.Sprintf("to use the standby's data on %s, which lacks %s, run supervisord data switch %s --force",
			p.Standby.Host, writesOf(p.Standby.Lag+scale.Rewind.Served), name))
	}
	if a, _ := c.Archives.Get(name); len(a.Chains) > 0 {
		at, last := v.archiveEnd(name)
		ways = append(ways, fmt.Sprintf("to use the WAL archive, which lacks %s, run supervisord backup restore %s --at %s",
			writesOf(scale.Rewind.Since.Sub(last)), name, at))
	}
	return ways
}

// olderDataLacks describes the writes that accepting a rewind gives up.
func olderDataLacks(r state.Rewind) string {
	if r.DataTime.IsZero() {
		return "which lacks all writes since it was copied"
	}
	return "which lacks " + writesOf(r.Since.Sub(r.DataTime))
}

// writesOf describes the writes of a period, which is rounded up.
func writesOf(period time.Duration) string {
	return "up to " + state.Brief(max(0, period).Truncate(time.Second)+time.Second) + " of writes"
}

// archiveEnd returns the argument of --at that restores the newest WAL, even if the state has gone back too.
// It also returns the time of the last transaction in that WAL.
func (v View) archiveEnd(service string) (at string, last time.Time) {
	l, _ := v.Cluster.Ledgers.Get(service)
	for _, f := range l.Unknown {
		if f.Chain != "" && !f.At.IsZero() {
			// A replay needs a transaction after its target.
			return f.At.Add(-time.Nanosecond).UTC().Format(time.RFC3339), f.At
		}
	}
	a, _ := v.Cluster.Archives.Get(service)
	newest := a.Chains[len(a.Chains)-1]
	return "latest", cmp.Or(newest.Head().Until, newest.Began)
}
