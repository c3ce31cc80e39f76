package deploy

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/supervisord/supervisord/cmd/supervisord/internal/cli"
	"github.com/supervisord/supervisord/cmd/supervisord/internal/console"
	"github.com/supervisord/supervisord/cmd/supervisord/internal/progress"
	"github.com/supervisord/supervisord/supervisor/api"
)

func Projects(e cli.Env) *cobra.Command {
	c := &cobra.Command{
		Use:   "projects",
		Short: "List and remove projects",
		Long: `List the main project and the side projects. To create a side project, run
"supervisord --project NAME up".`,
		Example: `  supervisord projects
  supervisord projects remove pr-12`,
		Args: cli.Subcommand,
	}
	c.AddCommand(removeProjectCommand(e))
	return cli.Answer(e, c, func(ctx context.Context, client *api.Client, _ []string) (api.Projects, error) {
		return client.Projects(ctx)
	}, printProjects)
}

func printProjects(s console.Screen, all api.Projects) {
	if len(all.Projects) == 0 {
		s.Printf("no project is deployed\n")
		return
	}
	rows := [][]console.Cell{console.Cells("PROJECT", "STATE", "READY", "REVISION", "EXPIRES", "SLEEPS AFTER", "HOSTNAMES")}
	var notes []string
	for _, p := range all.Projects {
		name := p.Name
		idle := "–"
		if p.Main {
			name += " (main)"
		}
		if p.IdleSeconds > 0 {
			idle = cli.IdleTime(p)
		}
		row := []console.Cell{{Text: name}, {Text: string(p.State), As: projectStyle(p.State)}}
		switch p.State {
		case api.ProjectRemoving, api.ProjectRemoved:
			notes = append(notes, cli.RemovalStatus(p))
		default:
			row = append(row, console.Cells(fmt.Sprintf("%d/%d", p.Serving, p.Desired), fmt.Sprint(p.Revision),
				console.Ago(p.Expires, all.At), idle, strings.Join(p.Hostnames, ", "))...)
		}
		rows = append(rows, row)
	}
	s.Table(rows)
	if len(notes) > 0 {
		s.Paragraph("\n"+strings.Join(notes, "\n"), console.Faint)
	}
}

func projectStyle(s api.ProjectState) console.Style {
	switch s {
	case api.ProjectHealthy:
		return console.Good
	case api.ProjectAsleep, api.ProjectStopped, api.ProjectRemoved:
		return console.Faint
	}
	return console.Warn
}

func removeProjectCommand(e cli.Env) *cobra.Command {
	w := &progress.Watch{Env: e}
	var volumes, yes bool
	c := &cobra.Command{
		Use:   "remove NAME",
		Short: "Remove a side project from all hosts",
		Long: `remove deletes a side project's containers, networks, sites and revisions. Its
data is deleted only with --volumes, or if the project is a preview.
Backups are kept. Removing a project that does not exist succeeds.

The command waits for every host. If only lost hosts remain, it names them and
exits with 1. They finish the removal when they return.`,
		Example: `  supervisord projects remove pr-12 --yes
  supervisord projects remove staging --volumes`,
		Args:              cli.Want("NAME"),
		ValidArgsFunction: cli.Names(e, cli.Projects),
		RunE: func(cmd *cobra.Command, args []string) error {
			return e.WithClient(func(client *api.Client) error {
				if !yes {
					if err := confirmRemoval(cmd.Context(), client, e, args[0], volumes); err != nil {
						return err
					}
				}
				return w.RemoveProject(cmd.Context(), client, args[0], volumes)
			})
		},
	}
	c.Flags().BoolVar(&volumes, "volumes", false, "also delete the project's volumes and its directory on the hosts")
	c.Flags().BoolVarP(&yes, "yes", "y", false, "skip the confirmation prompt")
	w.Register(c)
	return c
}

func confirmRemoval(ctx context.Context, client *api.Client, e cli.Env, name string, volumes bool) error {
	p, found, err := progress.FindProject(ctx, client, name)
	if err != nil || !found || p.Main {
		// The daemon's response to the removal explains the last two cases.
		return err
	}
	text := fmt.Sprintf("This removes project %s with its %s and all of its revisions.\n", name, console.Counted(p.Services, "service"))
	if len(p.Hostnames) > 0 {
		text += "These hostnames will no longer be served: " + strings.Join(p.Hostnames, ", ") + ".\n"
	}
	if volumes || p.ExpireSeconds > 0 {
		return e.Confirm(text + "Its volumes are deleted permanently.")
	}
	return e.Confirm(text + "Its volumes are kept; --volumes deletes them too.")
}
