package data

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/supervisord/supervisord/cmd/supervisord/internal/cli"
	"github.com/supervisord/supervisord/cmd/supervisord/internal/console"
	"github.com/supervisord/supervisord/cmd/supervisord/internal/progress"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/supervisor/api"
)

const restoreHelp = `With --at and no ID, restore the project's newest set up to that time. All of its
backups are loaded while the application runs. Its services then stop once, all
stores are swapped, and the services start again. If one load fails, nothing changes.

With an ID, load that backup into new databases alongside the live ones, check
that they are complete, and then swap them. PostgreSQL, MySQL and MariaDB keep
the previous databases under other names. Redis does not keep its previous data,
and rejects writes with a READONLY error while it loads the restored data. If the
server cannot start, a new one loads the backup, and the previous files are kept.

Backups of the files, restic and command engines are restored into new storage.
The services that mount the old storage then stop briefly while the two are
swapped. The previous data is kept in a volume or directory named in the result.
The command fails unless the services become ready again.

--to database:NAME   restore to a new database and leave the live one unchanged
--to volume:NAME     restore files or a dump command's output to a new volume
--to service:NAME    replace the data of another service, such as pr-12.db
--to file:/PATH      write the decrypted dump to a file on the backup's host

After a restore into a preview, its migrations and other jobs run again, and the
command fails unless they complete. In any other project, the command fails if
the restored data lacks a migration, and names the run-job or rollback to run.

With --at and the name of a service, its newest backup up to that time is
restored. With x-backup.continuous, its server is restored to that very time.

Repeating the command follows the first restore, or reports that it is done if
it has finished within the last 30 minutes and since the last deploy. --again
restores a second time. supervisord cancel ends a restore until its swap.

A backup from another cluster requires --trust. If the cluster has no record
of the backup, give its location instead of its ID: TARGET/CLUSTER/SERVICE/ID.`

func restore(e cli.Env) *cobra.Command {
	var use api.BackupUse
	var yes bool
	var at string
	c := &cobra.Command{
		Use:   "restore [ID]",
		Short: "Restore the project, or one backup",
		Long:  restoreHelp,
		Example: `  supervisord backup restore --at latest
  supervisord backup restore db-20261126-030000-123
  supervisord backup restore db-20261126-030000-123 --to database:look --only shop
  supervisord backup restore db --at latest
  supervisord backup restore db --at 2026-11-26T14:03:59Z
  supervisord backup restore s3://bucket/prefix/CLUSTER/db/ID --service db --trust`,
		Args:              idUnlessAt,
		ValidArgsFunction: cli.Names(e, ids),
	}
	w := &progress.Task{Env: e}
	w.RegisterReadyTimeout(c)
	task(w, c, func(ctx context.Context, client *api.Client, name string) (api.TaskAnswer, error) {
		use.Service = e.Qualify(use.Service)
		if target, ok := strings.CutPrefix(use.To, "service:"); ok {
			use.To = "service:" + e.Qualify(target)
		}
		find := func() (string, string, error) { return backupToRestore(ctx, client, name, &use) }
		if c.Flags().Changed("at") {
			if !strings.Contains(name, "/") {
				var err error
				if name, err = backupAt(ctx, client, e.Qualify(name), at, use.Again); err != nil {
					return api.TaskAnswer{}, err
				}
			}
			if p, isPoint := state.ParsePoint(name); isPoint || strings.Contains(name, "/") {
				find = func() (string, string, error) { return pointToRestore(cmp.Or(p.Service, name), at, &use) }
			}
		}
		id, question, err := find()
		if err != nil {
			return api.TaskAnswer{}, err
		}
		if !yes {
			if err := e.Confirm(question); err != nil {
				return api.TaskAnswer{}, err
			}
		}
		use.By = e.User()
		// The wait must not repeat the question, or choose another backup.
		return w.Begin(ctx, func() (api.TaskAnswer, error) { return client.WithoutWaiting().RestoreBackup(ctx, id, use) })
	})
	c.Flags().StringVar(&use.To, "to", "", "database:NAME, volume:NAME, service:NAME or file:/PATH (default: replace the live data)")
	c.Flags().StringVar(&at, "at", "", "restore the project or a service to "+atUsage)
	c.Flags().StringVar(&use.Only, "only", "", "restore only this database, or this volume of a backup of files")
	c.Flags().BoolVar(&use.Again, "again", false, "restore even if the same restore has just finished")
	c.Flags().BoolVar(&use.Trust, "trust", false, "restore a backup that the cluster has no record of")
	c.Flags().StringVar(&use.Service, "service", "", "service to restore to, if the cluster has no record of the backup")
	c.Flags().StringVar(&use.SignedBy, "signed-by", "", "key that the backup must be signed with, as printed by backup key")
	c.Flags().BoolVarP(&yes, "yes", "y", false, "skip the confirmation prompt")
	cli.GroupFlags(c, "Flags for backups that the cluster has no record of", "service", "signed-by", "trust")
	cli.GroupFlags(c, "Output and waiting flags", "detach", "json", "timeout", "ready-timeout")
	return c
}

// backupToRestore returns the ID of the backup to restore, and the confirmation prompt.
// A name with a slash is the location of a backup that the cluster has no
// record of.
func backupToRestore(ctx context.Context, client *api.Client, name string, use *api.BackupUse) (id, question string, err error) {
	if state.IsSet(name) {
		return setToRestore(ctx, client, name)
	}
	i := strings.LastIndex(name, "/")
	if i < 0 {
		if client.Project() != "" && strings.HasPrefix(use.To, "service:") {
			// A side project can be filled from the backup of any project.
			client = client.InProject("*")
		}
		b, err := find(ctx, client, name)
		return b.ID, progress.RestoreQuestion(b, use.To), err
	}
	use.From = name[:i]
	id = name[i+1:]
	switch {
	case !use.Trust:
		return "", "", errors.New("the cluster has no record of this backup; use --trust to restore it. A restore runs SQL as the database administrator, so trust only storage that no one else can write to, or check the signature with --signed-by")
	case use.Service == "":
		return "", "", errors.New("--service is required to name the service to restore to")
	}
	return id, fmt.Sprintf("The cluster has no record of %s in %s. The restore runs its SQL as the database administrator of %s. If that service is Redis, it rejects writes while it loads the data.", id, use.From, use.Service), nil
}

// signingKey is the output of backup key.
type signingKey struct {
	Key string `json:"key"`
}

func key(e cli.Env) *cobra.Command {
	c := &cobra.Command{
		Use:   "key",
		Short: "Print the public key that verifies backup signatures",
		Long: `Print the public key that the newest backup is signed with. Store it separately
from the hosts and the backups. If the cluster's state is lost, backup restore
--trust --signed-by KEY accepts only backups that this cluster created.`,
		Example: "  supervisord backup key",
		Args:    cobra.NoArgs,
	}
	return cli.Answer(e, c, func(ctx context.Context, client *api.Client, _ []string) (signingKey, error) {
		all, err := client.Backups(ctx, "")
		if err != nil {
			return signingKey{}, err
		}
		for _, b := range withPoints(all, "") {
			if b.Signer != "" {
				return signingKey{b.Signer}, nil
			}
		}
		return signingKey{}, errors.New("no signed backup exists yet; run supervisord backup now SERVICE")
	}, func(s console.Screen, k signingKey) { s.Printf("%s\n", k.Key) })
}
