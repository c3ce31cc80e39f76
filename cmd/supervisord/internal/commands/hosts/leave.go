package hosts

import (
	"context"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/supervisord/supervisord/cmd/supervisord/internal/cli"
	"github.com/supervisord/supervisord/cmd/supervisord/internal/console"
	"github.com/supervisord/supervisord/supervisor/api"
)

// removed is the output of the commands that remove a host.
type removed struct {
	Removed string `json:"removed"`
	// Pool means that the host was a machine of the host pool.
	Pool bool `json:"pool,omitempty"`
}

// Leave returns the leave command.
func Leave(e cli.Env) *cobra.Command {
	var timeout time.Duration
	c := &cobra.Command{
		Use:   "leave",
		Short: "Drain this host and remove it from the cluster",
		Long: `leave drains this host, waits until its instances have moved, and removes it
from the cluster. The daemon then stops permanently. A host that holds data
cannot leave: first move the data with "data move", or run "hosts remove
--abandon-data" on another host. The data of previews is dropped. If the host has
a service's only backups, run "backup now" first. If leave fails or you interrupt
it, the host stays drained until you run "hosts resume".

The remaining permanent hosts continue to manage a host pool's machines. The last
permanent host cannot leave.`,
		Example: "  supervisord leave",
		Args:    cli.Want(),
	}
	cli.RegisterTimeout(c, &timeout, cli.DefaultDrainTimeout)
	return cli.Answer(e, c, func(ctx context.Context, client *api.Client, _ []string) (removed, error) {
		status, err := client.Status(ctx)
		if err != nil {
			return removed{}, err
		}
		if slices.ContainsFunc(status.Hosts, func(h api.Host) bool { return h.Pool && h.Name == status.Host }) {
			return removed{}, cli.Refused(status.Host+" belongs to the host pool",
				"run supervisord hosts drain "+status.Host+"; the pool then saves its logs and deletes the machine")
		}
		if _, err := client.DrainHostPermanently(ctx, status.Host); err != nil {
			return removed{}, err
		}
		if err := awaitEmpty(ctx, client, e, status.Host, timeout); err != nil {
			return removed{}, err
		}
		_, err = client.RemoveHost(ctx, status.Host, api.RemoveHost{})
		return removed{Removed: status.Host}, err
	}, func(s console.Screen, r removed) { s.Printf("%s has left the cluster\n", r.Removed) })
}

// Remove returns the "hosts remove" command.
func Remove(e cli.Env) *cobra.Command {
	var how api.RemoveHost
	c := &cobra.Command{
		Use:   "remove HOST",
		Short: "Permanently remove a drained or lost host from the cluster",
		Long: `remove permanently removes a host that is drained, or that is lost and will not
return. Its certificate is no longer accepted. A host that holds data is removed
only with --abandon-data; the affected services then restart on another host
with no data. The data of previews is always dropped. If a live host has the
only backups of a service, first take another with "backup now", or give them up
with the same flag.

Removing a machine of the host pool also deletes it at the provider. If that
keeps failing, delete the machine yourself, and remove it again with --force.`,
		Example:           "  supervisord hosts remove web3",
		Args:              cli.Want("HOST"),
		ValidArgsFunction: cli.Names(e, cli.Hosts),
	}
	c.Flags().BoolVar(&how.Force, "force", false, "remove the host even if it is running instances; it stops them if it can")
	c.Flags().BoolVar(&how.AbandonData, "abandon-data", false, "abandon the data on the host")
	return cli.Answer(e, c, func(ctx context.Context, client *api.Client, args []string) (removed, error) {
		h, err := client.RemoveHost(ctx, args[0], how)
		return removed{Removed: args[0], Pool: h.Pool}, err
	}, func(s console.Screen, r removed) {
		s.Printf("%s is removed from the cluster\n", r.Removed)
		if r.Pool {
			s.Printf("the host pool deletes the machine if it still exists\n")
		}
	})
}
