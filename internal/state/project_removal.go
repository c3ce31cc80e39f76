package state

import (
	"slices"
	"time"

	"github.com/supervisord/supervisord/internal/state/stateformat"
)

// ProjectRemoval is the status of the removal of a side project.
type ProjectRemoval struct {
	// Index is the Raft log index at which the removal started, and identifies it.
	Index uint64    `json:"index"`
	Since time.Time `json:"since"`
	By    string    `json:"by,omitempty"`
	// Volumes reports whether the project's data is deleted too.
	Volumes bool `json:"volumes,omitempty"`
	// Confirmed lists the hosts that have nothing left to remove.
	Confirmed []string `json:"confirmed,omitempty"`
	// Done is set if only volumes or backups remain. A deploy under the same name gets them back.
	Done bool `json:"done,omitempty"`
}

// Removed reports whether the project's removal has started or finished.
func (p Project) Removed() bool { return p.Removal.Index != 0 }

// Removing reports whether the project's removal is in progress.
func (p Project) Removing() bool { return p.Removed() && !p.Removal.Done }

// UnconfirmedHosts returns the hosts that a removal is waiting for. That includes lost hosts, unless
// the project is a preview and no other host is left; see Leftover.
func (c Cluster) UnconfirmedHosts(p Project) (names []string) {
	for name := range c.Hosts.All() {
		if p.Removing() && !slices.Contains(p.Removal.Confirmed, name) {
			names = append(names, name)
		}
	}
	return names
}

// Leftover is what a lost host may still have of a removed preview. The host deletes it when it returns.
// Until then, it runs nothing of a later project with the same name.
type Leftover struct {
	Project string `json:"project"`
	// Index is the ProjectRemoval.Index of the preview.
	Index uint64 `json:"index"`
	// Storage lists the anonymous volumes, which no label identifies.
	Storage []Storage `json:"storage,omitempty"`
}

// HasLeftover reports whether the host has yet to delete an earlier project with the name.
func (h Host) HasLeftover(project string) bool {
	return slices.ContainsFunc(h.Leftovers, func(l Leftover) bool { return l.Project == project })
}

func errLeftover(h Host, project string) error {
	return refuse("host %s has yet to delete an earlier project named %s", h.Name, project)
}

// RemoveProject replaces the spec of a side project with an empty one. Each host then removes
// what it has of the project, and proposes ConfirmRemoval.
type RemoveProject struct {
	Project string `json:"project"`
	// Volumes also deletes the project's data. A preview's data is always deleted.
	Volumes bool   `json:"volumes,omitempty"`
	By      string `json:"by,omitempty"`
	// Expired rejects the command unless the project's lifetime has ended.
	Expired bool `json:"expired,omitempty"`
}

func (cmd RemoveProject) apply(ch *change) error {
	p, ok := ch.Projects.Get(cmd.Project)
	notDue := !p.IsPreview() || p.Removed() || ch.now.Before(p.Expires)
	switch {
	case !ok:
		return refuse("project %q not found", cmd.Project)
	case cmd.Expired && notDue:
		return refuse("project %s is not due to expire", p.Name)
	case p.Removed() && (p.Removal.Volumes || !cmd.Volumes):
		return nil
	}
	ch.beginRemoval(p, cmd)
	return nil
}

func (ch *change) beginRemoval(p Project, cmd RemoveProject) {
	ch.switchTo(p.Name)
	if !p.Removed() {
		old := ch.Spec
		ch.end(ReleaseSuperseded, "")
		ch.install(Spec{Project: old.Project})
		ch.Rollout = Rollout{}
		ch.keep(Release{
			Revision: ch.Spec.Revision, At: ch.now, By: cmd.By, Change: difference(old, ch.Spec).String(),
			Spec: ch.Spec, State: ReleaseHealthy, Ended: ch.now,
		})
	}
	p.Removal = ProjectRemoval{Index: ch.index, Since: ch.now, By: cmd.By, Volumes: cmd.Volumes || p.IsPreview()}
	ch.Projects = ch.Projects.Put(p.Name, p)
	e := Event{Kind: EventProjectRemoving, By: cmd.By}
	if cmd.Expired {
		e.Expires = p.Expires
	}
	ch.event(e)
}

// ConfirmRemoval records that a host has removed the containers, networks and files of a project,
// and its volumes if the removal with that Index includes them.
type ConfirmRemoval struct {
	Project string `json:"project"`
	Host    string `json:"host"`
	Index   uint64 `json:"index"`
}

func (cmd ConfirmRemoval) apply(ch *change) error {
	h, _ := ch.Hosts.Get(cmd.Host)
	if at := slices.IndexFunc(h.Leftovers, func(l Leftover) bool { return l.Project == cmd.Project && l.Index == cmd.Index }); at >= 0 {
		if h.Leftovers = slices.Delete(slices.Clone(h.Leftovers), at, at+1); len(h.Leftovers) == 0 {
			h.Leftovers = nil
		}
		ch.Hosts = ch.Hosts.Put(h.Name, h)
		ch.countGlobalInstances()
		return nil
	}
	p, _ := ch.Projects.Get(cmd.Project)
	switch {
	case p.Removal.Index != cmd.Index || !slices.Contains(ch.UnconfirmedHosts(p), cmd.Host):
		return refuse("the removal of project %s is not waiting for %s", cmd.Project, cmd.Host)
	case ch.ProjectActiveOn(p.Name, cmd.Host):
		return refuse("project %s still has instances or tasks on %s", p.Name, cmd.Host)
	}
	p.Removal.Confirmed = append(slices.Clip(p.Removal.Confirmed), cmd.Host)
	ch.Projects = ch.Projects.Put(p.Name, p)
	return nil
}

// ProjectActiveOn reports whether a side project has an instance or a task on a host.
func (c Cluster) ProjectActiveOn(project, host string) bool {
	for _, i := range c.Instances.Prefix(Qualify(project, "")) {
		if i.Host == host && c.projectOf(i.Service) == project {
			return true
		}
	}
	for _, t := range c.Tasks.Prefix(Qualify(project, "")) {
		if t.Host == host || t.Source == host {
			return true
		}
	}
	return false
}

// followRemovals finishes the removals that no longer wait for any host after cmd.
func (ch *change) followRemovals(cmd Command) {
	switch cmd.(type) {
	case ConfirmRemoval, RemoveHost, DeleteMachine, ForgetMachine:
	case RemoveProject, LoseHost:
		if !ch.Supports(stateformat.Maintenance) {
			return
		}
	default:
		return
	}
	for p := range ch.Projects.Values() {
		if !p.Removing() {
			continue
		}
		hosts := ch.UnconfirmedHosts(p)
		if slices.ContainsFunc(hosts, func(name string) bool {
			h, _ := ch.Hosts.Get(name)
			return !h.IsLost() || !p.IsPreview() || !ch.Supports(stateformat.Maintenance)
		}) {
			continue
		}
		for _, name := range hosts {
			ch.recordLeftover(p, name)
		}
		ch.finishRemoval(p)
	}
}

// recordLeftover lets the removal of a preview finish without a lost host.
func (ch *change) recordLeftover(p Project, host string) {
	for _, i := range ch.OnHost(host) {
		if ch.projectOf(i.Service) == p.Name {
			ch.Instances = ch.Instances.Delete(i.ID)
		}
	}
	h, _ := ch.Hosts.Get(host)
	if h.HasLeftover(p.Name) {
		// This preview has never run on the host.
		return
	}
	l := Leftover{Project: p.Name, Index: p.Removal.Index}
	for _, s := range ch.Storage.Prefix(Qualify(p.Name, "")) {
		if s.Anonymous && s.Host == host && ch.projectOf(s.Service) == p.Name {
			l.Storage = append(l.Storage, s)
		}
	}
	h.Leftovers = append(slices.Clip(h.Leftovers), l)
	ch.Hosts = ch.Hosts.Put(host, h)
}

func (ch *change) finishRemoval(p Project) {
	releases := p.Releases
	p.Releases = Table[Release]{}
	p.Removal.Confirmed = nil
	p.Removal.Done = true
	ch.Projects = ch.Projects.Put(p.Name, p)
	// Not all data has records, for example that of global services. Without the project, nothing
	// could delete that data, except for the expiry of a preview with the same name.
	leavesData := false
	for r := range releases.Values() {
		ch.retire(r.Spec)
		leavesData = leavesData || (!p.Removal.Volumes && r.Spec.mayStoreData())
	}
	foreign := func(key string) bool { return ch.projectOf(key) != p.Name }
	if p.Removal.Volumes {
		ch.dropCertificates(releases)
		ch.Storage, ch.Homes, ch.Pairs = filterKeys(ch.Storage, foreign), filterKeys(ch.Homes, foreign), filterKeys(ch.Pairs, foreign)
	}
	if own := ch.Only(p.Name); !leavesData && own.Storage.Len()+own.Homes.Len()+own.Backups.Len()+own.Archives.Len() == 0 {
		ch.keepServices(foreign)
		ch.Projects = ch.Projects.Delete(p.Name)
	}
	ch.ProjectChanges++
	ch.event(Event{Kind: EventProjectRemoved, Project: p.Name, By: p.Removal.By})
}

// mayStoreData reports whether the spec has a volume of its own or a writable mount.
func (s Spec) mayStoreData() bool {
	for _, v := range s.Volumes {
		if !v.External {
			return true
		}
	}
	for name := range s.Services {
		if len(s.DataOf(name)) > 0 {
			return true
		}
	}
	return false
}

// deletesDataOf reports whether a service's project is being removed with its data.
func (c Cluster) deletesDataOf(service string) bool {
	p, _ := c.Projects.Get(c.projectOf(service))
	return p.Removing() && p.Removal.Volumes
}

// isDisposable reports whether a service's instances and data are given up with their host.
func (c Cluster) isDisposable(service string) bool {
	return c.InPreview(service) && c.Supports(stateformat.Maintenance)
}

// postponeExpiry keeps the remaining lifetime of each preview if the time is set forward.
func (ch *change) postponeExpiry(by time.Duration) {
	for name, p := range ch.Projects.All() {
		if by > 0 && p.IsPreview() {
			p.Expires = p.Expires.Add(by)
			ch.Projects = ch.Projects.Put(name, p)
		}
	}
}
