package progress

import (
	"context"
	"slices"

	"github.com/supervisord/supervisord/cmd/supervisord/internal/cli"
	"github.com/supervisord/supervisord/supervisor/api"
)

// requestOrder returns the indexes of names in the order in which to request an operation. A stop of
// a dependent comes first, because the daemon keeps a service running only for dependents that are
// already stopping.
func requestOrder(ctx context.Context, client *api.Client, o api.Operation, names []string) ([]int, error) {
	order := make([]int, len(names))
	for n := range order {
		order[n] = n
	}
	if o != api.Stop || len(names) < 2 {
		return order, nil
	}
	// depths maps a service to the length of its longest chain of dependencies.
	depths := map[string]int{}
	var measure func(name string) error
	measure = func(name string) error {
		if _, seen := depths[name]; seen {
			return nil
		}
		depths[name] = 0
		detail, err := client.Service(ctx, name)
		if err != nil {
			return cli.AboutService(ctx, client, name, err)
		}
		for _, dependency := range detail.Definition.DependsOn {
			if err := measure(dependency); err != nil {
				return err
			}
			depths[name] = max(depths[name], depths[dependency]+1)
		}
		return nil
	}
	for _, name := range names {
		if err := measure(name); err != nil {
			return nil, err
		}
	}
	slices.SortStableFunc(order, func(a, b int) int { return depths[names[b]] - depths[names[a]] })
	return order, nil
}
