package plan

import (
	"slices"

	"github.com/supervisord/supervisord/internal/state"
)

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
