package plan

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

// RecoveryHosts returns the hosts that can take over a service whose host is lost,
// best first: those that can read the newest backup, then those that suit its storage
// group, then those not in unready, then by the usual placement rules. If there is none, why has the reasons.
func RecoveryHosts(c state.Cluster, service string, unready map[string]bool) (hosts []string, why string) {
	c = c.For(service)
	order := TaskOrder{Kind: state.TaskRecover, Service: service, Empty: !c.Recoverable(service)}
	rooms := RoomsOf(c)
	var reasons []string
	for _, name := range slices.Sorted(maps.Keys(rooms)) {
		if order.To = name; rooms[name].Host.IsLost() || rooms[name].inPool() {
			delete(rooms, name)
		} else if err := canRelocate(c, order); err != nil {
			delete(rooms, name)
			reasons = append(reasons, err.Error())
		}
	}
	for len(rooms) > 0 {
		best, _ := rooms.Choose(c.Spec.Services[service], "", "")
		if best == "" {
			break
		}
		hosts = append(hosts, best)
		delete(rooms, best)
	}
	if len(hosts) == 0 {
		return nil, cmp.Or(strings.Join(slices.Compact(reasons), "; "), "no other host is available")
	}
	newest := func(host string) time.Time {
		if all := c.RecoveryBackups(service, host); len(all) > 0 {
			return all[0].Began
		}
		return time.Time{}
	}
	// The order of the backups takes precedence over their times, if a can read the newest of b.
	ahead := func(a, b string) bool {
		theirs := c.RecoveryBackups(service, b)
		return slices.IndexFunc(c.RecoveryBackups(service, a), func(r state.BackupRecord) bool { return len(theirs) > 0 && r.ID == theirs[0].ID }) > 0
	}
	group := c.Spec.StorageGroupOf(service)
	suits := func(host string) bool { return canRunAll(c, group, host) == nil }
	slices.SortStableFunc(hosts, func(a, b string) int {
		return cmp.Or(cmpBool(ahead(a, b), ahead(b, a)), newest(b).Compare(newest(a)),
			cmpBool(suits(a), suits(b)), cmpBool(!unready[a], !unready[b]))
	})
	return hosts, ""
}

// canRecover returns nil, or the *Refusal that explains why host o.To cannot take
// over a service from source.
func canRecover(c state.Cluster, s state.Service, source state.Host, o TaskOrder) error {
	startEmpty := fmt.Sprintf("to start it without its data: supervisord data recover %s --empty", s.Name)
	b, known := c.FindBackup(o.Backup)
	switch {
	case source.Name != "" && !source.IsLost():
		return &Refusal{
			Reason: RefusalUnavailable, Message: fmt.Sprintf("host %s, which has the data of %s, is not lost", source.Name, s.Name),
			Hint: fmt.Sprintf("to move the data: supervisord data move %s --to %s; to restore an earlier state: supervisord backup restore ID", s.Name, o.To),
		}
	case o.Empty && o.Backup != "":
		return &Refusal{Reason: RefusalInvalid, Message: "a recovery either restores a backup or starts empty, not both"}
	case o.Empty:
	case s.Backup == nil:
		return &Refusal{Reason: RefusalUnavailable, Message: s.Name + " has no backups, because it has no x-backup key", Hint: startEmpty}
	case o.Backup == "" && len(c.RecoveryBackups(s.Name, o.To)) == 0:
		return &Refusal{Reason: RefusalUnavailable, Message: fmt.Sprintf("%s has no backup that host %s can read", s.Name, o.To), Hint: startEmpty}
	case o.Backup == "":
	case !known || b.Service != s.Name:
		return &Refusal{Reason: RefusalUnknown, Message: fmt.Sprintf("%s has no backup %q", s.Name, o.Backup), Hint: "run supervisord backup list"}
	case !b.ReadableOn(o.To):
		return unavailable("%s is stored only on host %s", b.ID, b.Host)
	}
	// A recovery that names no backup may use any of these.
	usable := []state.BackupRecord{b}
	if o.Backup == "" {
		usable = c.RecoveryBackups(s.Name, o.To)
	}
	for _, b := range usable {
		_, point := state.ParsePoint(b.ID)
		from := cmp.Or(source.Name, b.Host)
		restoresFiles := !o.Empty && (point || state.IsStorageEngine(b.Engine))
		if restoresFiles && !c.SuitsFiles(s, from, o.To) {
			return otherPlatform(s.Name, from, o.To)
		}
	}
	return joinsSharers(c, s.Name, o)
}

// otherPlatform returns the refusal to use a database's files on another CPU architecture.
func otherPlatform(service, from, to string) error {
	return &Refusal{
		Reason:  RefusalUnavailable,
		Message: fmt.Sprintf("host %s has another CPU architecture than %s, so it cannot use the data files of %s", to, from, service),
		Hint:    "choose a host with the same architecture, or restore a dump",
	}
}

// joinsSharers checks that a recovery keeps a storage group on one host, and restores no backup
// over storage that another service already uses. Such a backup can be restored on any other
// host, from which data move --join brings the two copies together.
func joinsSharers(c state.Cluster, service string, o TaskOrder) error {
	var apart error
	together := false
	for _, other := range c.Spec.StorageGroupOf(service) {
		host := c.DataHostOf(other)
		if other == service || host == "" {
			continue
		}
		if move, moving := c.MoveOf(other); moving {
			return unavailable("%s shares storage with %s, which is moving to %s; try again afterward", service, other, move.Host)
		}
		data := c.Spec.WrittenBy(service)
		over := slices.IndexFunc(data, func(m state.Mount) bool {
			return !o.Empty && slices.ContainsFunc(c.Spec.WrittenBy(other), m.Overlaps) && RestoresOver(c, service, m, host)
		})
		switch {
		case over >= 0 && host == o.To:
			return unavailable("cannot restore a backup of %s: %s already uses %s on host %s", service, other, data[over].Place(), host)
		case over >= 0, host == o.To:
			together = true
		default:
			apart = unavailable("%s shares %s with %s, which is on host %s", service, sharedPlace(c.Spec, service, other), other, host)
		}
	}
	if together {
		return nil
	}
	return apart
}

// awaitsRecoveredData returns why a job that a recovery has made due must wait, or "". Unlike in a release,
// its databases are still starting or still on the lost host, whatever depends_on specifies.
func (r *round) awaitsRecoveredData(job state.Service) string {
	c := r.Cluster
	if run, _ := c.Jobs.Get(job.Name); !run.AfterRecovery {
		return ""
	}
	required := dependencies(c.Spec, job.Name)
	serves := func(i state.Instance) bool { return i.Phase == state.Ready && !c.OnLostHost(i) }
	for _, name := range sortedNames(c.Spec.Services) {
		s := c.Spec.Services[name]
		if scale, _ := c.Scales.Get(name); !s.Stateful || s.Once() || scale.Desired == 0 || c.Completed(name) {
			continue
		}
		isDatabase := s.Database != nil || s.Backup.OfDatabase()
		used := slices.Contains(required, name) || (isDatabase && c.Spec.Prepares(job.Name, name))
		waitsForJob := slices.Contains(dependencies(c.Spec, name), job.Name)
		if used && !waitsForJob && !slices.ContainsFunc(slices.Collect(c.Replicas(name)), serves) {
			return "waiting for " + name + ", which is not ready"
		}
	}
	return ""
}
