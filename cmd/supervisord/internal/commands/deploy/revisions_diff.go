package deploy

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/supervisord/supervisord/cmd/supervisord/internal/cli"
	"github.com/supervisord/supervisord/cmd/supervisord/internal/console"
	"github.com/supervisord/supervisord/supervisor/api"
)

func diffRevisions(e cli.Env) *cobra.Command {
	c := &cobra.Command{
		Use:   "diff FROM TO",
		Short: "Show what differs between two revisions",
		Long: `diff shows the images, storage and settings that differ between two revisions, and
the names of the variables and files that differ. It prints no value that may be
a secret.

If FROM is the active revision, diff also shows what a rollback to TO would do to
the running instances.`,
		Example: "  supervisord revisions diff 7 5",
		Args:    cli.Want("FROM", "TO"),
	}
	return cli.Answer(e, c, func(ctx context.Context, client *api.Client, args []string) (api.Diff, error) {
		from, err := parseRevision(args[0])
		if err != nil {
			return api.Diff{}, err
		}
		to, err := parseRevision(args[1])
		if err != nil {
			return api.Diff{}, err
		}
		return client.Diff(ctx, from, to)
	}, func(s console.Screen, d api.Diff) {
		if d.Same {
			s.Printf("revisions %d and %d are the same\n", d.From, d.To)
			return
		}
		printDiff(s, d)
		if d.Confirm != nil {
			s.Paragraph(fmt.Sprintf("a rollback needs %s, because %s", d.Confirm.Flags, d.Confirm.Reason), console.Warn)
		}
		for _, w := range d.Warnings {
			s.Paragraph("warning: "+w, console.Warn)
		}
	})
}

// preview prints what a deploy would change. It fails if the deploy would be rejected.
func (f *deployFlags) preview(ctx context.Context, client *api.Client, d api.Deploy) error {
	if f.up {
		client = client.ForUp()
	}
	diff, err := client.WithProjectOptions(f.projectOptions()).DryRun(ctx, d)
	if err != nil {
		return err
	}
	f.citeLocalFiles(diff.Warnings)
	for _, w := range diff.Warnings {
		fmt.Fprintln(f.Err, "warning:", f.ScopeHints(w))
	}
	err = (&cli.Printer{Env: f.Env, JSON: f.JSON}).Print(diff, func(s console.Screen) {
		if diff.Resumes {
			s.Printf("revision %d is paused, and continues\n", diff.From)
		} else if diff.Same {
			s.Printf("nothing to deploy: revision %d is up to date\n", diff.From)
		}
		if diff.Same && !diff.Resumes && len(diff.Services) == 0 {
			return
		}
		printDiff(s, diff)
		s.Paragraph("dry run: nothing was changed", console.Faint)
	})
	if err == nil && diff.Confirm != nil {
		return cli.Refused("the deploy would be rejected: "+diff.Confirm.Reason, "if this is intended, add "+diff.Confirm.Flags)
	}
	return err
}

func printDiff(s console.Screen, d api.Diff) {
	for _, service := range d.Services {
		s.Printf("%s: %s\n", service.Name, service.Change)
		s.Table(serviceDiffRows(service))
	}
	var rows diffRows
	if d.Project != nil {
		rows.add("project", d.Project.From+" -> "+d.Project.To, console.Warn)
	}
	rows.add("variables", strings.Join(d.Variables, ", "), console.Plain)
	rows.add("files", strings.Join(d.Files, ", "), console.Plain)
	rows.addSettings(d.Settings, d.Values)
	switch {
	case len(rows) > 0:
		s.Printf("the project: changed\n")
		s.Table(rows)
	case len(d.Services) == 0 && !d.Same:
		s.Printf("only the text of the compose file differs\n")
	}
	if len(d.Jobs) > 0 {
		s.Printf("jobs that run: %s\n", strings.Join(d.Jobs, ", "))
	}
}

// diffRows is an indented table that omits empty values.
type diffRows [][]console.Cell

func (rows *diffRows) add(name, value string, as console.Style) {
	if value != "" {
		*rows = append(*rows, []console.Cell{{Text: "  " + name}, {Text: value, As: as}})
	}
}

// addSettings adds a row with the settings that differ, and one for each key of the compose file.
func (rows *diffRows) addSettings(settings []string, values []api.ValueDiff) {
	rows.add("settings", strings.Join(settings, ", "), console.Plain)
	for _, v := range values {
		change := "changes"
		if v.From != "" || v.To != "" {
			change = cmp.Or(v.From, "unset") + " -> " + cmp.Or(v.To, "unset")
		}
		rows.add(v.Key, change, console.Plain)
	}
}

func serviceDiffRows(s api.ServiceDiff) (rows diffRows) {
	switch i := s.Image; {
	case i == nil:
	case i.From == "" || i.To == "":
		rows.add("image", i.From+i.To, console.Plain)
	default:
		rows.add("image", i.From+" -> "+i.To, console.Plain)
	}
	rows.add("variables", changedNames(s.Variables), console.Plain)
	rows.add("files", changedNames(s.Files), console.Plain)
	rows.add("storage", changedNames(s.Storage), console.Warn)
	rows.addSettings(s.Settings, s.Values)
	if s.Started {
		rows.add("state", "starts after the down", console.Plain)
	} else if s.Stopped {
		rows.add("state", "stays stopped", console.Warn)
	}
	if i := s.Instances; i != nil {
		var parts []string
		for n, count := range []int{i.Start, i.Replace, i.Resize, i.Stop} {
			if count > 0 {
				parts = append(parts, fmt.Sprint([]string{"start ", "replace ", "resize ", "stop "}[n], count))
			}
		}
		rows.add("instances", strings.Join(parts, ", "), console.Plain)
		if s.Downtime == "" && i.Replace > 0 {
			rows.add("downtime", "none", console.Good)
		}
	}
	rows.add("downtime", downtimeText(s), console.Warn)
	return rows
}

func changedNames(n api.NamesDiff) string {
	var parts []string
	for k, names := range [][]string{n.Added, n.Changed, n.Removed} {
		if len(names) > 0 {
			parts = append(parts, []string{"adds ", "changes ", "removes "}[k]+strings.Join(names, ", "))
		}
	}
	return strings.Join(parts, "; ")
}

func downtimeText(s api.ServiceDiff) string {
	text := "while it restarts"
	switch s.Downtime {
	case "":
		return ""
	case "removed":
		return "permanent, because it is removed"
	case "dependency":
		return "while " + s.Dependency + " restarts"
	case "login":
		return "from the restart of " + s.Dependency + " until it is replaced, because its login changes"
	case "connections":
		text += ", because " + s.Dependency + " has no connections for a second instance"
	case "stateful":
		text += ", because it is stateful"
	case "stop_first":
		text += ", because it updates stop-first"
	case "fixed_port":
		text += ", because it has a fixed port or address"
	}
	if s.LastStart > 0 {
		text += fmt.Sprintf("; its last start took %s", time.Duration(s.LastStart*float64(time.Second)).Round(100*time.Millisecond))
	}
	return text
}
