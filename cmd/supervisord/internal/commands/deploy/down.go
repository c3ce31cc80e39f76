package deploy

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/supervisord/supervisord/cmd/supervisord/internal/cli"
	"github.com/supervisord/supervisord/cmd/supervisord/internal/console"
	"github.com/supervisord/supervisord/cmd/supervisord/internal/progress"
	"github.com/supervisord/supervisord/supervisor/api"
)

// Down returns the down command.
func Down(e cli.Env) *cobra.Command {
	w := &progress.Watch{Env: e}
	var yes bool
	c := &cobra.Command{
		Use:   "down",
		Short: "Stop all services and keep their data",
		Long: `down stops every service of one project, like "supervisord stop". Their sites
return 503. Volumes, backups, the compose file and the daemon are not affected.
It lists the services and asks for confirmation first. Run "supervisord up" to
start them again. A service that was already stopped stays stopped then.

A host pool scales in to its min, which your provider continues to bill. To
delete all of its machines, remove x-supervisor.host_pool and deploy.`,
		Example: `  supervisord down
  supervisord down --project staging --yes`,
		Args: cli.Want(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return e.WithClient(func(client *api.Client) error { return down(cmd.Context(), client, w, yes) })
		},
	}
	c.Flags().BoolVar(&yes, "yes", false, "skip the confirmation prompt")
	w.Register(c)
	return c
}

func down(ctx context.Context, client *api.Client, w *progress.Watch, yes bool) error {
	services, err := client.Services(ctx)
	if err != nil {
		return err
	}
	if client.Project() == "" {
		status, err := client.Status(ctx)
		if err != nil {
			return err
		}
		fmt.Fprint(w.Err, cli.PoolAfterDown(status.Pool))
		if status.SideProjects > 0 {
			fmt.Fprintln(w.Err, "Side projects are not stopped; supervisord projects lists them.")
		}
	}
	var names, running, volumes []string
	for _, s := range services.Services {
		if s.Stopped != nil {
			continue
		}
		detail, err := client.Service(ctx, s.Name)
		if err != nil {
			return err
		}
		names = append(names, s.Name)
		running = append(running, fmt.Sprintf("%s (%s)", s.Name, console.Counted(len(detail.Instances), "instance")))
		for _, m := range detail.Definition.Mounts {
			if m.Type == "volume" && m.Source != "" && !slices.Contains(volumes, m.Source) {
				volumes = append(volumes, m.Source)
			}
		}
	}
	if len(names) == 0 {
		if w.JSON {
			return console.JSON(w.Out, api.Services{Services: []api.Service{}})
		}
		w.Screen().Printf("nothing to stop: no service is running\n")
		return nil
	}
	if !yes {
		text := "This stops " + strings.Join(running, ", ") + "; their sites will return 503.\n"
		if len(volumes) > 0 {
			text += "These volumes are kept: " + strings.Join(volumes, ", ") + ".\n"
		}
		if err := w.Confirm(text + "Run supervisord up to start them again."); err != nil {
			return err
		}
	}
	return w.Operate(ctx, client.ForDown(), api.Stop, names)
}
