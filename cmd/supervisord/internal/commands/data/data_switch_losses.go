package data

import (
	"context"
	"slices"

	"github.com/supervisord/supervisord/cmd/supervisord/internal/cli"
	"github.com/supervisord/supervisord/supervisor/api"
)

// switchWarnings returns what the selected switches would lose. Call it before they start, while the primaries still run.
func switchWarnings(ctx context.Context, client *api.Client, selected func(api.Standby) bool) string {
	all, err := api.Data{Client: client}.Databases(ctx)
	if err != nil {
		return cli.UncheckedSwitch(err)
	}
	all.Standbys = slices.DeleteFunc(all.Standbys, func(s api.Standby) bool { return !selected(s) })
	return cli.DescribeLosses(all)
}
