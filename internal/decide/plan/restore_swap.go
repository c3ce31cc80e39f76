package plan

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/supervisord/supervisord/internal/state"
)

// DataHost returns the host on which a service's storage can be read and replaced, even
// if no instance is ready. It returns "" if there is none.
func DataHost(c state.Cluster, service string) string {
	c = c.For(service)
	if home := c.HomeOf(c.Spec.Services[service]); home != "" {
		if h, ok := c.Hosts.Get(home); !ok || h.IsLost() {
			return ""
		}
		return home
	}
	return readyHost(c, service)
}

// filesHost returns the host that backs up a service's files, or "" if there is none. It
// waits for the first instance, which creates the storage. It also waits for missing storage,
// because the backup of an empty mount point would displace the real ones.
func filesHost(c state.Cluster, service string) string {
	if _, missing := missingStorage(c, service); missing {
		return ""
	}
	for i := range c.Of(service) {
		if i.Phase == state.Assigned || i.Phase == state.Starting {
			return readyHost(c, service)
		}
	}
	return DataHost(c, service)
}

// missingStorage returns storage of a service that its host has reported as absent or empty.
func missingStorage(c state.Cluster, service string) (state.Storage, bool) {
	for s := range c.Storage.Values() {
		if s.Service == service && s.Current() && s.Missing != "" {
			return s, true
		}
	}
	return state.Storage{}, false
}

var volumePattern = regexp.MustCompile(`^[a-zA-Z0-9][a-zA-Z0-9_.-]{1,127}$`)

// swapsStorage reports whether a restore order is for a backup of files or a dump command.
func swapsStorage(c state.Cluster, o TaskOrder) bool {
	if b, ok := c.FindBackup(o.Backup); ok && o.From == "" {
		return state.IsStorageEngine(b.Engine)
	}
	return o.From != "" && c.For(o.Service).Spec.BackupOf(o.Service).SwapsStorage()
}

// storageRestoreHost is restoreHost for the backups that replace storage.
func storageRestoreHost(c state.Cluster, o TaskOrder) (service, host string, err error) {
	b := state.BackupRecord{Service: o.Service, Host: DataHost(c, o.Service)}
	if host = b.Host; o.From == "" {
		if b, host, err = readingHost(c, o.Backup); err != nil {
			return "", "", err
		}
	}
	into := b.Service
	_, check := state.ParseRestoreCheck(o.To)
	switch kind, name, _ := strings.Cut(o.To, ":"); {
	case o.To == "":
	case kind == "service" && name != "":
		into = name
	case check, kind == "volume" && volumePattern.MatchString(name), kind == "file" && strings.HasPrefix(name, "/"):
		if host == "" {
			return "", "", unavailable("%s has no storage on an available host", into)
		}
		return b.Service, host, nil
	default:
		return "", "", &Refusal{Reason: RefusalInvalid, Message: fmt.Sprintf("to %q: expected volume:NAME, service:NAME or file:/PATH", o.To)}
	}
	c, host = c.For(into), DataHost(c, into)
	switch _, exists := c.Spec.Services[into]; {
	case !exists:
		return "", "", &Refusal{Reason: RefusalUnknown, Message: fmt.Sprintf("service %q not found", into)}
	case !c.Spec.BackupOf(into).SwapsStorage():
		return "", "", unavailable("%s has no x-backup key with the engine of %s", into, o.Backup)
	case host == "":
		return "", "", &Refusal{Reason: RefusalUnavailable, Message: into + " has no storage on an available host", Hint: "if its host is lost, run supervisord data recover " + into}
	case o.From == "" && !CanRestoreOn(c, b, host):
		return "", "", unavailable("%s is stored only on host %s, and %s runs on %s", b.ID, b.Host, into, host)
	}
	return b.Service, host, CanSwap(c, host, c.Spec.BackedUpStorage(into))
}

// CanSwap returns a *Refusal if the services that mount the storage cannot be stopped and
// started again, and nil otherwise.
func CanSwap(c state.Cluster, host string, storage []state.Mount) error {
	for _, i := range Occupants(c, host, storage) {
		if i.IsAdopted() {
			return &Refusal{Reason: RefusalUnavailable, Message: i.Name + " still runs in a container that docker compose created", Hint: "replace it first: supervisord adopt finish"}
		}
	}
	return nil
}

// Occupants returns the instances that mount the storage of a host and may have a running container.
// It omits those on lost hosts, which cannot be stopped and have been given up.
func Occupants(c state.Cluster, host string, storage []state.Mount) (all []state.Instance) {
	swap := state.Task{Host: host, Storage: storage}
	for i := range c.Instances.Values() {
		if i.Phase != state.Done && !c.OnLostHost(i) && c.StoppedBy(swap, i.Service) {
			all = append(all, i)
		}
	}
	return all
}

// whySwapped returns the reason why a restore keeps a service stopped, or "" if none does.
func whySwapped(c state.Cluster, service string) string {
	if t, vacated := state.Vacated(c, service); vacated && len(t.Set) > 0 {
		return "the project's data is being restored"
	} else if vacated && t.Swapping() {
		return "its data is being restored from " + t.Backup
	}
	return ""
}

// swapped keeps a service stopped while a restore replaces its storage, and reports
// whether that is the case.
func (r *round) swapped(s state.Service) bool {
	why := whySwapped(r.Cluster, s.Name)
	if why == "" {
		return false
	}
	for i := range r.Cluster.Of(s.Name) {
		if i.Active() || i.Phase == state.Parked {
			r.do(state.Drain{ID: i.ID, Why: why}, "data is restored")
		}
	}
	r.Pending[s.Name] = why
	return true
}

// RestoresOver reports whether the recovery of a service on a host would write to mount m.
// It would not if another service has already restored that storage there.
func RestoresOver(c state.Cluster, service string, m state.Mount, host string) bool {
	c = c.For(service)
	if owner := c.BackedUpBy(service, m); owner != "" && owner != service && c.HomeOf(c.Spec.Services[owner]) == host {
		return false
	}
	return !c.Spec.BackupOf(service).OfFiles() || slices.ContainsFunc(c.Spec.BackedUpStorage(service), func(own state.Mount) bool { return own.Contains(m) })
}

// inRecoveryOrder returns a *Refusal if a service would occupy storage that another
// service's backup has yet to fill.
func inRecoveryOrder(c state.Cluster, o TaskOrder) error {
	if first := c.RecoversAfter(o.Service); o.Kind == state.TaskRecover && len(first) > 0 {
		return &Refusal{
			Reason: RefusalUnavailable, Message: fmt.Sprintf("%s mounts storage that is in the backups of %s", o.Service, first[0]),
			Hint: "recover that service first: supervisord data recover " + first[0],
		}
	}
	return nil
}
