package problems

import (
	"fmt"

	"github.com/supervisord/supervisord/supervisor/state"
)

// StorageMissing means that a volume or directory that held a service's data is gone
// or empty. The service does not start without it.
const StorageMissing Key = "storage_missing"

func (v View) storage() (all []Problem) {
	reported := map[string]bool{}
	for s := range v.Cluster.Storage.Values() {
		if s.Missing == "" || !v.Cluster.InUse(s) || reported[s.Service] {
			continue
		}
		reported[s.Service] = true
		what := "no longer exists"
		if s.Missing == state.StorageEmpty {
			what = "is empty"
		}
		hint := fmt.Sprintf("restore the files, or start without them and restore a backup: supervisord volumes forget %s --host %s", s.Source, s.Host)
		if p, _ := v.Cluster.Pairs.Get(s.Service); p.Switch.Phase == state.SwitchPromoting {
			hint = cancelHint(v.Cluster, p)
		}
		all = append(all, Problem{
			Key: StorageMissing, Severity: state.SeverityError, Subject: "service " + s.Service,
			Summary: fmt.Sprintf("%s cannot start: its %s on %s %s", s.Service, s.Mount().Place(), s.Host, what),
			Hint:    hint,
		})
	}
	return all
}
