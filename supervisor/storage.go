package supervisor

import (
	"slices"

	"github.com/supervisord/supervisord/internal/cluster/replica"
	"github.com/supervisord/supervisord/internal/state"
)

// storageRecords gives the engine the current storage records of one host.
type storageRecords struct {
	replica *replica.Replica
	host    string
}

// Expected implements docker.Records.
func (r storageRecords) Expected() []state.Storage {
	c, _ := r.replica.Current()
	return c.ExpectedStorage(r.host)
}

// Keeps implements docker.Records.
func (r storageRecords) Keeps(service, revision string, m state.Mount) bool {
	c, _ := r.replica.Current()
	return !r.deletesVolumes(c, service) && c.KeepsVolume(service, revision, m)
}

// KeepsWrites implements docker.Records.
func (r storageRecords) KeepsWrites(service, revision string, m state.Mount) bool {
	c, _ := r.replica.Current()
	return !r.deletesVolumes(c, service) && c.KeepsWrites(service, revision, m)
}

// deletesVolumes reports whether the project of a service is being removed with its volumes. If a volume is not
// recorded yet, nothing identifies it once its container is gone.
func (r storageRecords) deletesVolumes(c state.Cluster, service string) bool {
	self, _ := c.Hosts.Get(r.host)
	leftover := slices.ContainsFunc(self.Leftovers, func(l state.Leftover) bool { return c.In(l.Project).Owns(service) })
	p, _ := c.Projects.Get(c.ProjectOf(service))
	return leftover || (p.Removing() && p.Removal.Volumes)
}
