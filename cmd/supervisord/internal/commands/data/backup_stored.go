package data

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/supervisord/supervisord/cmd/supervisord/internal/cli"
	"github.com/supervisord/supervisord/cmd/supervisord/internal/console"
	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/data/tasks"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/supervisor/api"
)

// storedIn lists a location through the daemon. If file is set, or if no daemon has a project and
// with it the settings for a bucket, this machine reads the location.
func storedIn(ctx context.Context, e cli.Env, file string, overrides []string, location string) (stored exchange.StoredBackups, err error) {
	listed := false
	if file == "" {
		err = e.WithClient(func(client *api.Client) error {
			all, err := client.Services(ctx)
			if err != nil || (len(all.Services) == 0 && cli.Exists(cli.DefaultFile)) {
				return err
			}
			listed = true
			stored, err = client.StoredBackups(ctx, location)
			return err
		})
		// After a disaster, the default context still names the lost cluster.
		selected := e.To.Remote() && !e.To.Implied()
		noDaemon := !selected && errors.Is(err, api.ErrUnreachable)
		if listed || (err != nil && !noDaemon) {
			return stored, err
		}
		if cli.Exists(cli.DefaultFile) {
			file = cli.DefaultFile
		}
	}
	var settings state.BackupSettings
	if file != "" {
		project, err := cli.LoadProject(ctx, e.In, file, cli.ComposeOptions(e, overrides))
		if err != nil {
			return stored, cli.Invalid(err)
		}
		settings = project.Spec.Backup
	}
	getenv := func(name string) string { value, _ := e.Lookup(name); return value }
	return tasks.ListLocation(ctx, settings, getenv, location)
}

func printStored(s console.Screen, location string, stored exchange.StoredBackups) {
	if len(stored.Services) == 0 {
		s.Printf("%s has no backups\n", location)
		return
	}
	rows := [][]console.Cell{console.Cells("LOCATION", "ENGINE", "BACKUPS", "NEWEST", "SIZE", "CONTINUOUS UNTIL")}
	var notes []string
	for _, b := range stored.Services {
		newest := "-"
		size := "-"
		until := "-"
		if len(b.Backups) > 0 {
			newest = console.Stamp(b.Newest)
			size = console.Bytes(b.Size)
		}
		if !b.ContinuousUntil.IsZero() {
			until = console.Stamp(b.ContinuousUntil)
		}
		rows = append(rows, console.Cells(console.Printable(b.Location), console.Printable(b.Engine), fmt.Sprint(len(b.Backups)), newest, size, until))
		for _, problem := range append(b.Problems, b.ArchiveProblem) {
			if problem != "" {
				notes = append(notes, b.Location+": "+problem)
			}
		}
	}
	s.Table(rows)
	if only := stored.Services[0]; only.Location == strings.TrimRight(location, "/") {
		for _, id := range only.Backups {
			notes = append(notes, only.Location+"/"+id)
		}
	}
	for _, note := range notes {
		s.Printf("%s\n", console.Printable(note))
	}
}
