package operate

import (
	"errors"
	"slices"

	"github.com/spf13/cobra"

	"github.com/supervisord/supervisord/cmd/supervisord/internal/cli"
	"github.com/supervisord/supervisord/internal/cluster/session"
	"github.com/supervisord/supervisord/supervisor/api"
)

const runOnceHelp = `run-once runs a command in a new container with the image, environment, networks
and mounts of a service, and exits with the command's exit code. The container
publishes no ports and gets none of the service's requests. It is removed when
the command exits or the connection is lost.

Standard input, terminals and signals work as in exec.

The data of a stateful service is mounted read-only unless the service is
stopped, so that a second server cannot corrupt it. If the command can safely
write next to the running instance, pass --write-data.`

// RunOnce returns the run-once command.
func RunOnce(e cli.Env) *cobra.Command {
	f := &execFlags{interactive: true}
	var once session.Once
	var entrypoint string
	c := &cobra.Command{
		Use:   "run-once SERVICE [--] COMMAND [ARG...]",
		Short: "Run a command in a new container of a service",
		Long:  runOnceHelp,
		Example: `  supervisord run-once web -- python manage.py createsuperuser
  supervisord run-once db -- psql -h db -U app < query.sql
  supervisord run-once --write-data web -- python manage.py collectstatic`,
		Args: func(_ *cobra.Command, args []string) error {
			if len(args) == 0 || len(commandOf(args)) == 0 {
				return cli.Usage(errors.New("expected SERVICE COMMAND"))
			}
			return nil
		},
		ValidArgsFunction: cli.Names(e, cli.Services),
		RunE: func(cmd *cobra.Command, args []string) error {
			e.CheckContainerArgs(cmd.Context(), args[1:])
			f.command.Argv = commandOf(args)
			if rest := args[1:]; rest[0] != "--" && rest[0] != "" && rest[0][0] == '-' && slices.Contains(rest, "--") {
				return cli.Usage(errors.New("put the flags of run-once before SERVICE"))
			}
			t, err := f.terminals(e)
			if err != nil {
				return err
			}
			if once.Service, once.Command = args[0], f.command; cmd.Flags().Changed("entrypoint") {
				once.Entrypoint = &entrypoint
			}
			return e.WithClient(func(client *api.Client) error {
				return run(cmd.Context(), client, e, t, session.Order{By: e.User(), Once: &once})
			})
		},
	}
	// Flags after the service name belong to the command.
	c.Flags().SetInterspersed(false)
	c.Flags().BoolVarP(&f.terminal, "tty", "t", false, "allocate a terminal (the default when run in a terminal)")
	c.Flags().BoolVarP(&f.noTerminal, "no-tty", "T", false, "do not allocate a terminal")
	c.Flags().StringVarP(&f.command.User, "user", "u", "", "user to run as: NAME, UID or UID:GID")
	c.Flags().StringVarP(&f.command.Dir, "workdir", "w", "", "working directory in the container")
	c.Flags().StringArrayVarP(&f.command.Env, "env", "e", nil, "set an environment variable, as NAME=VALUE; can be repeated")
	c.Flags().StringVar(&entrypoint, "entrypoint", "", `program that replaces the service's entrypoint; "" removes it`)
	c.Flags().StringVar(&once.Host, "on", "", "host to run on (default: the host with the service's data or one of its instances)")
	c.Flags().BoolVar(&once.WriteData, "write-data", false, "let the command write to the data of a stateful service that is not stopped")
	c.MarkFlagsMutuallyExclusive("tty", "no-tty")
	return c
}

// commandOf returns the arguments after the first, without a leading "--".
func commandOf(args []string) []string {
	if len(args) > 1 && args[1] == "--" {
		return args[2:]
	}
	return args[1:]
}
