package state

import (
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/supervisord/supervisord/internal/state/stateformat"
)

// A rebuild fills a new cluster from the backups of a lost one. It starts with the first revision.
// Until it ends, no instance is placed, so nothing runs on empty storage or backs that storage up.
// Each service is restored by a recovery. A recovery that fails pauses the release.

// RebuildSource identifies the backups of a lost cluster.
type RebuildSource struct {
	// Location is a backup target, or TARGET/CLUSTER.
	Location string `json:"location"`
	// SignedBy is the key that the backups must be signed with. If it is empty, the operator
	// trusts the location.
	SignedBy string `json:"signed_by,omitempty"`
}

// Rebuild is the rebuild in progress.
type Rebuild struct {
	RebuildSource
	By    string    `json:"by"`
	Began time.Time `json:"began"`
}

// Active reports whether a rebuild is in progress.
func (r Rebuild) Active() bool { return r.Location != "" }

// RestoresData reports whether a recovery can restore the data of a service from its backups.
func (s Service) RestoresData() bool {
	return s.Backup != nil && (s.Stateful || (s.OneHost && s.Backup.SwapsStorage()))
}

// AwaitsRebuild reports whether the rebuild has yet to restore a service.
func (c Cluster) AwaitsRebuild(service string) bool {
	c = c.For(service)
	_, restored := c.Homes.Get(service)
	return c.Rebuild.Active() && !restored && c.Spec.Services[service].RestoresData()
}

// Unrestored returns the services that the rebuild has yet to restore, sorted by name.
func (c Cluster) Unrestored() []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(c.Spec.Services)), func(name string) bool { return !c.AwaitsRebuild(name) })
}

// CanRebuild returns an error unless the main project is new or is being rebuilt. Before
// stateformat.Maintenance, side projects must have no instances or data either.
func (c Cluster) CanRebuild() error {
	if c.Supports(stateformat.Maintenance) {
		c = c.Only("")
	}
	if used := len(c.Spec.Services) + c.Instances.Len() + c.Homes.Len() + c.Storage.Len(); used > 0 && !c.Rebuild.Active() {
		return errors.New("only a new cluster can be rebuilt, and this one already has services or their data")
	}
	return nil
}

// BeginRebuild starts a rebuild, or changes the source of the one in progress. It must precede
// the first SetSpec that has services.
type BeginRebuild struct {
	RebuildSource
	By string `json:"by"`
}

func (cmd BeginRebuild) apply(ch *change) error {
	if cmd.Location == "" {
		return refuse("a rebuild needs the location of the backups")
	}
	if err := ch.CanRebuild(); err != nil {
		return refuse("%s", err)
	}
	if service := ch.rebuilt(); service != "" && cmd.Location != ch.Rebuild.Location {
		return refuse("%s is already restored from %s, or is being restored; a rebuild cannot mix locations", service, ch.Rebuild.Location)
	}
	ch.Rebuild = Rebuild{RebuildSource: cmd.RebuildSource, By: cmd.By, Began: ch.now}
	return nil
}

// rebuilt returns a service that the rebuild has restored or is restoring, or "".
func (c Cluster) rebuilt() string {
	for t := range c.Tasks.Values() {
		if t.rebuilds() {
			return t.Service
		}
	}
	for r := range c.TaskResults.Values() {
		if r.rebuilds() && r.Error == "" {
			return r.Service
		}
	}
	return ""
}

// FinishRebuild lets the release start its instances.
type FinishRebuild struct{}

func (FinishRebuild) apply(ch *change) error {
	if !ch.Rebuild.Active() {
		return refuse("no rebuild is in progress")
	}
	if left := ch.Unrestored(); len(left) > 0 {
		return refuse("%s has not been restored", left[0])
	}
	ch.Rebuild = Rebuild{}
	if ch.Rollout.Revision != 0 {
		// The release's deadlines count from here.
		ch.Rollout.Resumed = ch.now
	}
	return nil
}

// rebuilds reports whether a task is a recovery from the backups of another cluster.
func (t Task) rebuilds() bool { return t.Kind == TaskRecover && t.From != "" }

// pauseRebuild pauses the release if a recovery of the rebuild has failed. A recovery from an
// earlier source is simply started again.
func (ch *change) pauseRebuild(t Task, failed string) {
	current := ch.Rebuild.RebuildSource == RebuildSource{Location: t.From, SignedBy: t.SignedBy}
	if t.rebuilds() && current && failed != "" && ch.AwaitsRebuild(t.Service) && ch.Rollout.Active() {
		ch.pause(t.Service + " was not restored: " + failed)
	}
}
