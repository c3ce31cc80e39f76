package data

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/supervisord/supervisord/cmd/supervisord/internal/cli"
	"github.com/supervisord/supervisord/cmd/supervisord/internal/console"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/supervisor/api"
)

// Volumes returns the volumes command.
func Volumes(e cli.Env) *cobra.Command {
	c := &cobra.Command{
		Use:   "volumes",
		Short: "List the volumes and directories that hold data",
		Long: `volumes lists the storage of stateful services on all hosts: named volumes, volumes
that an image declares, and mounted directories. Storage that no service uses is
listed as unused, and earlier data that a restore or a standby has set aside as kept;
supervisord never deletes either. Sizes are up to an hour old.`,
		Example: "  supervisord volumes",
		Args:    cli.Subcommand,
	}
	c.AddCommand(forgetVolume(e))
	return cli.Answer(e, c, func(ctx context.Context, client *api.Client, _ []string) (api.Volumes, error) {
		return client.Volumes(ctx)
	}, printVolumes)
}

func printVolumes(s console.Screen, all api.Volumes) {
	if len(all.Volumes) == 0 {
		s.Printf("no service has stored data\n")
		return
	}
	rows := [][]console.Cell{console.Cells("VOLUME", "SERVICE", "HOST", "MOUNTED AT", "SIZE", "NEWEST BACKUP", "STATUS")}
	for _, v := range joinSharers(all.Volumes) {
		size := "-"
		backup := "-"
		if v.Size != nil {
			size = console.Bytes(*v.Size)
		}
		if v.Backup != "" {
			backup = console.Ago(v.BackupAt, time.Now())
		}
		rows = append(rows, append(console.Cells(v.ShortName(), v.Service, v.Host, cmp.Or(v.Target, "-"), size, backup), volumeStatus(v)))
	}
	s.Table(rows)
}

// joinSharers returns one entry for the services that use a volume in the same way.
func joinSharers(all []api.Volume) (joined []api.Volume) {
	for _, v := range all {
		at := slices.IndexFunc(joined, func(o api.Volume) bool {
			return o.ShortName() == v.ShortName() && o.Host == v.Host && o.Target == v.Target && o.Backup == v.Backup && volumeStatus(o) == volumeStatus(v)
		})
		if at < 0 {
			joined = append(joined, v)
		} else {
			joined[at].Service += ", " + v.Service
		}
	}
	return joined
}

func volumeStatus(v api.Volume) console.Cell {
	switch {
	case v.InUse && v.Missing == state.StorageEmpty:
		return console.Cell{Text: "empty", As: console.Bad}
	case v.InUse && v.Missing != "":
		return console.Cell{Text: "missing", As: console.Bad}
	case v.InUse:
		return console.Cell{Text: "in use"}
	case v.Role == "standby":
		return console.Cell{Text: v.Role}
	case v.Role != "":
		return console.Cell{Text: strings.ReplaceAll(v.Role, "_", " "), As: console.Warn}
	case v.Missing == state.StorageAbsent:
		return console.Cell{Text: "removed", As: console.Faint}
	}
	return console.Cell{Text: "unused", As: console.Warn}
}

func forgetVolume(e cli.Env) *cobra.Command {
	var host string
	var yes bool
	c := &cobra.Command{
		Use:   "forget VOLUME",
		Short: "Remove the record of a volume or directory",
		Long: `forget removes a volume or directory from the list, and deletes no data.

A service whose storage is missing does not start. After forget, it starts with new,
empty storage. To give a service a new anonymous volume, stop the service first.`,
		Example: `  supervisord volumes forget shop_db
  supervisord volumes forget /srv/uploads --host web2 --yes`,
		Args: cli.Want("VOLUME"),
	}
	c.Flags().StringVar(&host, "host", "", "host of the volume, if several hosts have one with that name")
	c.Flags().BoolVarP(&yes, "yes", "y", false, "skip the confirmation prompt")
	return cli.Answer(e, c, func(ctx context.Context, client *api.Client, args []string) (api.Volumes, error) {
		request := api.ForgetVolume{Name: args[0], Host: host, By: e.User()}
		all, err := client.Volumes(ctx)
		if err != nil {
			return all, err
		}
		v, err := all.Find(request)
		if err == nil && v.InUse && !yes {
			err = e.Confirm(fmt.Sprintf("%s may then start without the data that was in %s on %s.", v.Service, v.ShortName(), v.Host))
		}
		if err != nil {
			return all, err
		}
		return client.ForgetVolume(ctx, request)
	}, printVolumes)
}
