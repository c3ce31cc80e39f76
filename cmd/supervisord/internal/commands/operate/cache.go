package operate

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/supervisord/supervisord/cmd/supervisord/internal/cli"
	"github.com/supervisord/supervisord/cmd/supervisord/internal/console"
	"github.com/supervisord/supervisord/supervisor/api"
)

// Cache returns the cache command.
func Cache(e cli.Env) *cobra.Command {
	c := &cobra.Command{
		Use:     "cache",
		Short:   "Purge cached responses from nginx",
		Example: "  supervisord cache purge backend",
		Args:    cli.Subcommand,
		RunE:    e.NeedsSubcommand,
	}
	c.AddCommand(purge(e))
	return c
}

func purge(e cli.Env) *cobra.Command {
	c := &cobra.Command{
		Use:   "purge SERVICE [PATH]",
		Short: "Purge a service's cached responses on every host",
		Long: `Purge responses cached by x-ingress.static from nginx on every host. Without
PATH, all of the service's responses are purged. PATH matches that path with any
query string or, if it ends with a slash, everything under it. Browser caches
are not affected. A response that is in flight during the purge may still be
cached.`,
		Example: `  supervisord cache purge backend
  supervisord cache purge backend /assets/`,
		Args:              serviceAndPath,
		ValidArgsFunction: cli.Names(e, cli.Services),
	}
	p := cli.NewPrinter(e, c)
	c.RunE = func(cmd *cobra.Command, args []string) error {
		path := ""
		if len(args) > 1 {
			path = args[1]
		}
		return e.WithClient(func(client *api.Client) error { return purged(cmd.Context(), p, client, args[0], path) })
	}
	return c
}

func serviceAndPath(_ *cobra.Command, args []string) error {
	if len(args) == 1 || len(args) == 2 {
		return nil
	}
	return cli.Usage(fmt.Errorf("expected SERVICE or SERVICE PATH, got %s", console.Counted(len(args), "argument")))
}

// purged purges the caches, prints what each host removed, and returns an error
// if any host failed.
func purged(ctx context.Context, p *cli.Printer, client *api.Client, service, path string) error {
	answer, err := api.Caches{Client: client}.Purge(ctx, service, path)
	if err != nil {
		return cli.AboutService(ctx, client, service, err)
	}
	var errs []error
	for _, h := range answer.Hosts {
		if h.Error != "" {
			errs = append(errs, fmt.Errorf("the cache on %s was not purged: %s", h.Host, h.Error))
		}
	}
	err = p.Print(answer, func(s console.Screen) {
		for _, h := range answer.Hosts {
			if h.Error == "" {
				s.Printf("%s: %s removed\n", h.Host, console.Counted(h.Answers, "answer"))
			}
		}
	})
	return errors.Join(append(errs, err)...)
}
