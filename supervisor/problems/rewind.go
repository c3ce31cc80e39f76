package problems

import (
	"fmt"
	"strings"
	"time"

	"github.com/supervisord/supervisord/supervisor/internal/about"
	"github.com/supervisord/supervisord/supervisor/state"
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
			Key: DataRewound, Severity: state.SeverityError, Subject: about.Service.Subject(name), Since: scale.Rewind.Since,
			Summary: fmt.Sprintf("the data of %s on %s has gone back in time, probably to a snapshot", name, scale.Rewind.Host),
			Hint:    "to continue with the older data, run supervisord data accept " + name,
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
		ways = append(ways, fmt.Sprintf("to use the standby's data on %s, run supervisord data switch %s --force", p.Standby.Host, name))
	}
	if a, _ := c.Archives.Get(name); len(a.Chains) > 0 {
		ways = append(ways, fmt.Sprintf("to use the WAL archive, run supervisord backup restore %s --at %s", name, v.archiveEnd(name)))
	}
	return ways
}

// archiveEnd returns the argument of --at that restores the newest WAL, even if the state has gone back too.
func (v View) archiveEnd(service string) string {
	l, _ := v.Cluster.Ledgers.Get(service)
	for _, f := range l.Unknown {
		if f.Chain != "" && !f.At.IsZero() {
			// A replay needs a transaction after its target.
			return f.At.Add(-time.Nanosecond).UTC().Format(time.RFC3339)
		}
	}
	return "latest"
}
