package deploy

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/state"
)

// checkGroups returns an error if spec would split a storage group.
func checkGroups(c state.Cluster, spec state.Spec) error {
	if err := c.CheckGroups(spec); err != nil {
		return conflict(err)
	}
	return nil
}

// checkVolatile returns an error if spec would delete what a service writes, whenever an instance is replaced or
// sleeps. A service that runs with the same definition does not hold up the changes of others.
func (r *Releases) checkVolatile(ctx context.Context, c state.Cluster, spec state.Spec) error {
	var problems, remedies []string
	for _, name := range slices.Sorted(maps.Keys(spec.Services)) {
		s, active := spec.Services[name], c.Spec.Services[name]
		targets, err := r.anonymousVolumes(ctx, s)
		if err != nil {
			return fmt.Errorf("check the volumes in the image of %s: %w", name, err)
		}
		local := state.Unqualify(c.Scope(), name)
		for _, target := range targets {
			if s.DiscardsVolume(target) && (s.Hash != active.Hash || !active.DiscardsVolume(target)) {
				problems = append(problems, fmt.Sprintf("services.%s: each of its instances would get a new volume at %s, and lose its files", local, target))
				remedies = append(remedies, fmt.Sprintf(`give %s either volumes: ["files:%s"] with a top-level volumes: {files: {x-shared: host}}, `+
					"or if the files are temporary, tmpfs: [%[2]s]", local, target))
			}
		}
		activeProject, _ := c.Projects.Get(c.Scope())
		changes := s.Hash != active.Hash || !sleeps(activeProject, c.Spec, active)
		if what := dataInContainer(spec, s); what != "" && len(targets) == 0 && sleeps(r.project, spec, s) && changes {
			problems = append(problems, fmt.Sprintf("services.%s: sleep would erase %s", local, what))
			remedies = append(remedies, fmt.Sprintf("give %s a volume for its data, or if the data is temporary, a tmpfs", local))
		}
	}
	if len(problems) == 0 {
		return nil
	}
	return &exchange.Error{
		Status: http.StatusConflict, Message: strings.Join(problems, "; "), Hint: "nothing was changed; " + strings.Join(remedies, "; "),
	}
}

// anonymousVolumes returns the paths at which the image or the compose file of a service declares a volume.
func (r *Releases) anonymousVolumes(ctx context.Context, s state.Service) (targets []string, err error) {
	if r.ImageVolumes != nil {
		targets, err = r.ImageVolumes(ctx, s.Container.Image)
	}
	for _, m := range s.Container.Mounts {
		if m.Type == "volume" && m.Source == "" && !slices.Contains(targets, m.Target) {
			targets = append(targets, m.Target)
		}
	}
	return targets, err
}
