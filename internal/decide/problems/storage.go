package problems

import (
	"fmt"
	"slices"
	"strings"

	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/state"
)

// StorageMissing means that a volume or directory that held a service's data is gone
// or empty. The service does not start without it.
const StorageMissing Key = "storage_missing"

// StorageSplit means that services that share storage run on different hosts, so they do not
// see the same files.
const StorageSplit Key = "storage_split"

func (v View) splitStorage(g state.SplitGroup) Problem {
	first := g.Homes[0]
	var where []string
	for _, m := range slices.Concat(g.Homes, g.Strays) {
		where = append(where, m.Service+" on "+m.Host)
	}
	p := Problem{
		Key: StorageSplit, Severity: state.SeverityWarning, Subject: AboutStorage.Subject(first.Service),
		Summary: "services that share storage do not see the same files: " + strings.Join(where, ", "),
	}
	for _, m := range g.Homes {
		if v.Cluster.LeftBehind(m.Service) {
			p.Severity = state.SeverityError
			p.Summary += "; " + m.Service + " was left behind by a recovery, and is kept from running"
		}
	}
	if at := slices.IndexFunc(g.Homes, func(m state.GroupMember) bool { return m.Host != first.Host }); at >= 0 {
		p.Hint = fmt.Sprintf("bring them together, which keeps both copies: supervisord data move %s --to %s --join", g.Homes[at].Service, first.Host)
		return p
	}
	stray := g.Strays[0]
	home, _ := v.Cluster.Hosts.Get(first.Host)
	if k, against := v.definition(stray.Service).Placement.Against(home); against {
		p.Hint = fmt.Sprintf("remove the constraint %s from %s, or move the data: supervisord data move %s --to %s", k, stray.Service, first.Service, stray.Host)
	} else {
		p.Hint = fmt.Sprintf("start it on %s: supervisord restart %s", first.Host, stray.Service)
	}
	return p
}

func (v View) storage() (all []Problem) {
	for _, g := range v.Cluster.SplitGroups() {
		all = append(all, v.splitStorage(g))
	}
	reported := map[string]bool{}
	for s := range v.Cluster.Storage.Values() {
		if s.Missing == "" || !v.Cluster.InUse(s) || reported[s.Service] {
			continue
		}
		reported[s.Service] = true
		all = append(all, Problem{
			Key: StorageMissing, Severity: state.SeverityError, Subject: AboutService.Subject(s.Service),
			Summary: fmt.Sprintf("%s cannot start: its %s on %s %s", s.Service, s.Mount().Place(), s.Host, s.Missing.Phrase()),
			Hint:    v.missingStorageHint(s),
		})
	}
	return slices.Concat(all, v.rewinds(), v.stayingServices())
}

func (v View) missingStorageHint(s state.Storage) string {
	if p, _ := v.Cluster.Pairs.Get(s.Service); p.Switch.Phase == state.SwitchPromoting {
		return cancelHint(v.Cluster, p)
	}
	restore := func(service string) string {
		return "bring the files back, or run supervisord backup restore " + service + " --at latest"
	}
	spec := v.Cluster.For(s.Service).Spec
	// The backup may belong to another service that shares the storage.
	for _, service := range spec.BackedUp() {
		if slices.ContainsFunc(spec.BackedUpStorage(service), func(m state.Mount) bool { return m.Contains(s.Mount()) }) {
			return restore(service)
		}
	}
	forget := fmt.Sprintf("supervisord volumes forget %s --host %s", s.Source, s.Host)
	if b := spec.BackupOf(s.Service); b != nil && !b.SwapsStorage() {
		if slices.ContainsFunc(plan.ReplaceableStorage(v.Cluster, s.Service), func(m state.Mount) bool { return m.Contains(s.Mount()) }) {
			return restore(s.Service)
		}
		return "bring the files back, or start without them and then restore a backup: " + forget
	}
	return "bring the files back, or start without them: " + forget
}
