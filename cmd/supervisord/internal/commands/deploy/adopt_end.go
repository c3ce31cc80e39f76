package deploy

import (
	"context"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/supervisord/supervisord/cmd/supervisord/internal/cli"
	"github.com/supervisord/supervisord/cmd/supervisord/internal/console"
	"github.com/supervisord/supervisord/cmd/supervisord/internal/progress"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/supervisor/api"
)

func finish(e cli.Env) *cobra.Command {
	c := &cobra.Command{
		Use:   "finish [SERVICE…]",
		Short: "Replace adopted containers with regular instances",
		Long: `finish replaces adopted containers with regular instances as defined in the
compose file. The new instance starts first. The adopted container is then taken
out of nginx, drained, stopped and removed. A stateful service is stopped first,
and its new instance uses the same volumes. This cannot be undone.`,
		Example:           "  supervisord adopt finish backend",
		Args:              cobra.ArbitraryArgs,
		ValidArgsFunction: cli.EveryName(e, cli.Services),
	}
	w := &progress.Watch{Env: e}
	w.Register(c)
	c.RunE = func(cmd *cobra.Command, args []string) error {
		return e.WithClient(func(client *api.Client) error {
			t, err := client.FinishAdoption(cmd.Context(), api.Decide{Services: args, By: e.User()})
			if err != nil {
				return err
			}
			return end(cmd.Context(), client, w, t, "all adopted containers are replaced", func(all []state.Instance) string { return notReplaced(args, all) })
		})
	}
	return c
}

func notReplaced(services []string, all []state.Instance) string {
	ours := map[string]bool{}
	for _, name := range services {
		ours[name] = false
	}
	for _, i := range all {
		if len(services) > 0 && !slices.Contains(services, i.Service) {
			continue
		}
		if i.IsAdopted() {
			return fmt.Sprintf("%s (%s) is %s", i.Adopted.Name, i.Name, i.Phase)
		}
		// A completed job is not ready, and does not need to be.
		ours[i.Service] = ours[i.Service] || i.Phase == state.Ready || i.Phase == state.Done
	}
	for name, ready := range ours {
		if !ready {
			return "no instance of " + name + " is ready"
		}
	}
	return ""
}

func undo(e cli.Env) *cobra.Command {
	var how api.Decide
	c := &cobra.Command{
		Use:   "undo [SERVICE…]",
		Short: "Give adopted containers back, running and unchanged",
		Long: `undo takes adopted containers out of nginx and gives them back, still running
and with their original restart policy. First make sure that clients can reach
them another way. Regular instances of the same services keep serving through
nginx, but no new instances are started; --own removes them too. supervisord
then waits for "adopt" or "adopt --ignore".`,
		Example:           "  supervisord adopt undo backend",
		Args:              cobra.ArbitraryArgs,
		ValidArgsFunction: cli.EveryName(e, cli.Services),
	}
	c.Flags().BoolVar(&how.Own, "own", false, "also remove the regular instances of these services")
	c.Flags().BoolVar(&how.Partly, "partly", false, "give back the remaining containers if some no longer exist")
	w := &progress.Watch{Env: e}
	w.Register(c)
	c.RunE = func(cmd *cobra.Command, args []string) error {
		return e.WithClient(func(client *api.Client) error {
			how.Services, how.By = args, e.User()
			t, err := client.ReturnAdopted(cmd.Context(), how)
			if err != nil {
				return err
			}
			return end(cmd.Context(), client, w, t, "all adopted containers are given back", func(all []state.Instance) string { return notGivenBack(how, all) })
		})
	}
	return c
}

func notGivenBack(how api.Decide, all []state.Instance) string {
	for _, i := range all {
		about := len(how.Services) == 0 || slices.Contains(how.Services, i.Service)
		if about && (i.Adopted.Return || (how.Own && i.Phase == state.Draining)) {
			return i.Name + " is " + string(i.Phase)
		}
	}
	return ""
}

// end waits until missing reports nothing, unless --detach is set, and prints
// the result.
func end(ctx context.Context, client *api.Client, w *progress.Watch, t api.Adoptions, done string, missing func([]state.Instance) string) error {
	if w.Detach {
		done = "started; supervisord status shows the progress"
	} else if err := w.Until(ctx, client, t.LastEvent, func(all []state.Instance) (string, error) { return missing(all), nil }); err != nil {
		return err
	}
	if w.JSON {
		return console.JSON(w.Out, t)
	}
	w.Screen().Printf("%s\n", done)
	return nil
}
