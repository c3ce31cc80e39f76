package data

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/supervisord/supervisord/cmd/supervisord/internal/cli"
	"github.com/supervisord/supervisord/cmd/supervisord/internal/console"
	"github.com/supervisord/supervisord/cmd/supervisord/internal/progress"
	"github.com/supervisord/supervisord/internal/base/text"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/supervisor/api"
)

func list(e cli.Env) *cobra.Command {
	var file string
	c := &cobra.Command{
		Use:   "list [SERVICE | LOCATION]",
		Short: "List backups and the backup status of each service",
		Long: `List the backups that the cluster has a record of. REVISION is the revision that
was using the data. In MIGRATIONS, migrate@7 is the job migrate of revision 7.
A set has all stores of the project, and SPREAD is the time between their backups.

With a LOCATION, list what a bucket or directory holds instead, including the backups
of other clusters. LOCATION is a target, TARGET/CLUSTER or TARGET/CLUSTER/SERVICE; the
last also lists each backup. The daemon reads the location. With -f, or if no daemon
has a project yet, this machine reads it with the compose file's bucket settings.`,
		Example: `  supervisord backup list db
  supervisord backup list s3://bucket/prod`,
		Args:              cli.AtMostOne("SERVICE"),
		ValidArgsFunction: cli.Names(e, cli.Services),
	}
	c.Flags().StringVarP(&file, "file", "f", "", "with a LOCATION, the compose file that has the bucket settings")
	overrides := cli.OverrideFlag(c)
	p := cli.NewPrinter(e, c)
	c.RunE = func(cmd *cobra.Command, args []string) error {
		ctx := cmd.Context()
		name := strings.Join(args, "")
		if file == "" && len(*overrides) > 0 {
			return cli.Usage(errors.New("--override requires -f FILE"))
		}
		if strings.Contains(name, "/") {
			stored, err := storedIn(ctx, e, file, *overrides, name)
			if err != nil {
				return err
			}
			return p.Print(stored, func(s console.Screen) { printStored(s, name, stored) })
		}
		if file != "" {
			return cli.Usage(errors.New("-f applies only to a LOCATION, such as s3://bucket/prefix"))
		}
		return e.WithClient(func(client *api.Client) error {
			answer, err := client.Backups(ctx, name)
			if err != nil {
				return cli.AboutService(ctx, client, name, err)
			}
			return p.Print(answer, func(s console.Screen) { printBackups(s, answer) })
		})
	}
	return c
}

func printBackups(s console.Screen, a api.Backups) {
	if len(a.Services) == 0 {
		s.Printf("no backups are configured; add x-backup to a service in the compose file\n")
		return
	}
	s.Table(statusRows(a.Services, a.At))
	if len(a.Sets) > 0 {
		s.Printf("\n")
		s.Table(setRows(a.Sets, a.At))
	}
	if len(a.Backups) > 0 {
		s.Printf("\n")
		s.Table(backupRows(a.Backups, a.At))
	}
	for _, b := range a.Services {
		cli.PrintContinuous(s, b.Continuous, true)
		printHeld(s, b.Service, a.Expired[b.Service])
	}
}

func statusRows(all []api.BackupStatus, now time.Time) [][]console.Cell {
	rows := [][]console.Cell{console.Cells("SERVICE", "BACKUPS", "LAST", "LAST VERIFIED", "NEXT", "NOTE")}
	for _, b := range all {
		last := console.Cell{Text: "never", As: console.Warn}
		verified := console.Cell{Text: "none", As: console.Warn}
		if b.Last != nil {
			last = console.Cell{Text: console.Ago(b.Last.Began, now)}
		}
		if b.KnownToRestore != nil {
			verified = console.Cell{Text: console.Ago(b.KnownToRestore.Began, now), As: console.Good}
		}
		note := console.Cell{Text: b.Problem, As: console.Bad}
		if b.Task != nil {
			note = console.Cell{Text: fmt.Sprintf("%s in progress on %s", progress.TaskName(b.Task.Kind), b.Task.Host), As: console.Faint}
		}
		rows = append(rows, []console.Cell{{Text: b.Service}, {Text: fmt.Sprint(b.Count)}, last, verified, {Text: console.Ago(b.Next, now)}, note})
	}
	return rows
}

// maxFailureWidth is the maximum length of a restore test's failure reason in a table
// row.
const maxFailureWidth = 40

func backupRows(all []api.Backup, now time.Time) [][]console.Cell {
	rows := [][]console.Cell{console.Cells("BACKUP", "AGE", "SIZE", "ROWS", "REVISION", "MIGRATIONS", "VERIFIED", "COPIES")}
	for _, b := range all {
		verified := console.Cell{Text: "not yet", As: console.Faint}
		switch failure := cmp.Or(b.Damaged, b.TestError); {
		case failure != "":
			verified = console.Cell{Text: "failed: " + failure, As: console.Bad}
			if len([]rune(verified.Text)) > maxFailureWidth {
				verified.Text = text.HeadRunes(verified.Text, maxFailureWidth-1)
			}
		case b.Restorable:
			verified = console.Cell{Text: fmt.Sprintf("yes, in %.1fs", b.RestoreTestSeconds), As: console.Good}
		}
		copies := console.Cell{Text: strings.Join(copiesOf(b), ", ")}
		if b.Partial {
			missing := append(console.SortedKeys(b.Missing), console.SortedKeys(b.Absent)...)
			copies.Text = strings.TrimPrefix(copies.Text+"; missing in "+strings.Join(missing, ", "), "; ")
			copies.As = console.Warn
		}
		count := console.Cell{Text: fmt.Sprint(b.Rows)}
		if b.Engine == state.EngineCommand {
			count = console.Cell{Text: "-", As: console.Faint}
		} else if state.IsFilesEngine(b.Engine) {
			count.Text = console.Counted(int(b.Rows), "file")
		}
		if b.HoldsPruning() {
			count = console.Cell{Text: count.Text + " (shrank)", As: console.Bad}
		}
		revision, migrations := dataCells(b.Data)
		rows = append(rows, []console.Cell{
			{Text: b.ID}, {Text: console.Age(now.Sub(b.Began))}, {Text: console.Bytes(b.Size)},
			count, revision, migrations, verified, copies,
		})
	}
	return rows
}

// copiesOf returns the targets that have a backup, each directory with its host.
func copiesOf(b api.Backup) (all []string) {
	for _, target := range b.Copies {
		if strings.HasPrefix(target, "/") {
			target = b.Host + ":" + target
		}
		all = append(all, target)
	}
	return all
}

func dataCells(d *state.BackupData) (revision, migrations console.Cell) {
	unknown := console.Cell{Text: "unknown", As: console.Faint}
	if d == nil {
		return unknown, unknown
	}
	revision = console.Cell{Text: fmt.Sprint(d.Revision)}
	if d.Unknown {
		return revision, unknown
	}
	var jobs []string
	for _, job := range slices.Sorted(maps.Keys(d.Migrations)) {
		jobs = append(jobs, fmt.Sprintf("%s@%d", job, d.Migrations[job].Revision))
	}
	return revision, console.Cell{Text: cmp.Or(strings.Join(jobs, ","), "none")}
}
