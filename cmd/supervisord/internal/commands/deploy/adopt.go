package deploy

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/supervisord/supervisord/cmd/supervisord/internal/cli"
	"github.com/supervisord/supervisord/cmd/supervisord/internal/console"
	"github.com/supervisord/supervisord/cmd/supervisord/internal/progress"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/supervisor/api"
)

const adoptHelp = `adopt lists the running containers of the same docker compose project on all
hosts. For each container it shows the matching service, how it differs from the
compose file, the address nginx would use, and anything that prevents adoption.
With --yes, the containers become instances without being stopped: supervisord
health-checks and scales them, routes requests to them through nginx, and takes
over their restart policy.

Until you decide, supervisord starts no instances of a service that docker
compose is running. With --ignore, it starts its own instances alongside the
existing containers.

"adopt finish" replaces adopted containers with regular instances, and "adopt
undo" gives them back. To adopt a container that docker compose does not manage,
use --container NAME=SERVICE.`

type adoptFlags struct {
	*progress.Watch
	yes, ignore bool
	containers  []string
}

// Adopt returns the adopt command.
func Adopt(e cli.Env) *cobra.Command {
	f := &adoptFlags{Watch: &progress.Watch{Env: e}}
	c := &cobra.Command{
		Use:   "adopt [SERVICE…]",
		Short: "Adopt running docker compose containers without stopping them",
		Long:  adoptHelp,
		Example: `  supervisord adopt
  supervisord adopt --yes backend
  supervisord adopt --yes --container old-backend=backend
  supervisord adopt finish backend`,
		Args:              cobra.ArbitraryArgs,
		ValidArgsFunction: cli.EveryName(e, cli.Services),
		RunE: func(cmd *cobra.Command, services []string) error {
			named, err := cli.Pairs("--container", "NAME=SERVICE", f.containers)
			if err != nil {
				return err
			}
			if f.ignore && (f.yes || len(named) > 0) {
				return cli.Usage(errors.New("--ignore cannot be combined with --yes or --container"))
			}
			return e.WithClient(func(client *api.Client) error {
				switch {
				case f.ignore:
					return f.startBeside(cmd.Context(), client, services)
				case f.yes:
					return f.adopt(cmd.Context(), client, services, named)
				}
				return f.show(cmd.Context(), client, services, named)
			})
		},
	}
	c.Flags().BoolVar(&f.yes, "yes", false, "adopt the containers")
	c.Flags().BoolVar(&f.ignore, "ignore", false, "start instances alongside the existing containers")
	c.Flags().StringArrayVar(&f.containers, "container", nil, "adopt a single container, as [HOST/]NAME=SERVICE; can be repeated")
	f.Register(c)
	c.AddCommand(finish(e), undo(e))
	return c
}

func (f *adoptFlags) show(ctx context.Context, client *api.Client, only []string, named map[string]string) error {
	t, err := client.Adoptions(ctx, named)
	if err != nil {
		return err
	}
	if len(only) > 0 {
		t.Candidates = slices.DeleteFunc(t.Candidates, func(k state.Candidate) bool { return !slices.Contains(only, k.Service) })
	}
	if f.JSON {
		return console.JSON(f.Out, t)
	}
	printCandidates(f.Screen(), t)
	return nil
}

func (f *adoptFlags) adopt(ctx context.Context, client *api.Client, services []string, named map[string]string) error {
	t, err := client.Adopt(ctx, api.Adopt{Services: services, Containers: named, By: f.User()})
	if err != nil {
		return err
	}
	if !f.Detach {
		if err := f.Until(ctx, client, t.LastEvent, func(all []state.Instance) (string, error) { return notReady(t.Candidates, all) }); err != nil {
			return err
		}
	}
	if f.JSON {
		return console.JSON(f.Out, t)
	}
	var names []string
	for _, k := range t.Candidates {
		if k.Adopted == "" {
			names = append(names, k.Name)
		}
	}
	f.Screen().Printf("adopted: %s\n", strings.Join(names, ", "))
	return nil
}

// startBeside starts instances of services even though docker compose already
// runs them.
func (f *adoptFlags) startBeside(ctx context.Context, client *api.Client, services []string) error {
	t, err := client.IgnoreForeign(ctx, api.Decide{Services: services, By: f.User()})
	if err != nil {
		return err
	}
	if f.JSON {
		return console.JSON(f.Out, t)
	}
	for _, one := range t.Adoptions {
		if one.State == state.AdoptionIgnored && (len(services) == 0 || slices.Contains(services, one.Service)) {
			f.Screen().Printf("%s starts alongside its existing containers\n", one.Service)
		}
	}
	return nil
}

func printCandidates(s console.Screen, t api.Adoptions) {
	if len(t.Candidates) == 0 {
		s.Paragraph(fmt.Sprintf("no running docker compose containers found for project %s (the compose file's name key, or its directory name). To adopt a single container, use --container NAME=SERVICE", t.Project), console.Plain)
		return
	}
	rows := [][]console.Cell{console.Cells("SERVICE", "CONTAINER", "HOST", "ADDRESS FOR NGINX", "RESULT")}
	for _, k := range t.Candidates {
		rows = append(rows, []console.Cell{{Text: k.Service}, {Text: k.Name}, {Text: k.Host}, {Text: console.OrDash(k.Address)}, verdict(k)})
	}
	s.Table(rows)
	for _, k := range t.Candidates {
		if len(k.Differences) == 0 {
			continue
		}
		s.Printf("\n%s differs from the compose file; \"adopt finish\" would change:\n", k.Name)
		for _, d := range k.Differences {
			s.Printf("  %s\n", d)
		}
	}
	if slices.ContainsFunc(t.Candidates, adoptable) {
		s.Printf("\nNothing was changed. To adopt the eligible containers, run: supervisord adopt --yes\n")
	}
}

func adoptable(k state.Candidate) bool { return k.Adopted == "" && k.Cannot == "" && k.Unhealthy == "" }

func verdict(k state.Candidate) console.Cell {
	switch {
	case k.Adopted != "":
		return console.Cell{Text: "adopted as " + k.Adopted}
	case k.Cannot != "":
		return console.Cell{Text: "cannot be adopted: " + k.Cannot, As: console.Bad}
	case k.Unhealthy != "":
		return console.Cell{Text: "cannot be adopted because it is unhealthy: " + k.Unhealthy, As: console.Bad}
	}
	return console.Cell{Text: "can be adopted", As: console.Good}
}

// notReady describes the first candidate that is not serving yet. It returns an
// error if a candidate will never serve.
func notReady(wanted []state.Candidate, all []state.Instance) (string, error) {
	for _, k := range wanted {
		n := slices.IndexFunc(all, func(i state.Instance) bool { return i.Container == k.Container })
		switch {
		case n < 0, all[n].Adopted.Return, !all[n].Active():
			return "", fmt.Errorf("%s was not adopted; supervisord events shows the reason", k.Name)
		case all[n].Phase != state.Ready:
			return k.Name + " is " + string(all[n].Phase), nil
		}
	}
	return "", nil
}
