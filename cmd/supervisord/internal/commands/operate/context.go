package operate

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/supervisord/supervisord/cmd/supervisord/internal/cli"
	"github.com/supervisord/supervisord/cmd/supervisord/internal/console"
	"github.com/supervisord/supervisord/cmd/supervisord/internal/remote"
)

// Context returns the context command.
func Context(e cli.Env) *cobra.Command {
	c := &cobra.Command{
		Use:   "context",
		Short: "List the clusters that this machine reaches over SSH",
		Long: `A context is a name for a cluster and the SSH addresses of its hosts. Select one
with --context, with SUPERVISORD_CONTEXT, or with x-context in the compose file.
Otherwise, a machine without a daemon uses the context named default.
Commands use the first host that responds and has a leader.

Contexts are stored in ~/.config/supervisord/contexts.json.`,
		Example: `  supervisord context
  supervisord context create prod ssh://deploy@web1 ssh://deploy@web2`,
		Args: cli.Subcommand,
	}
	p := cli.NewPrinter(e, c)
	c.RunE = func(*cobra.Command, []string) error {
		all, err := e.Contexts()
		if err != nil {
			return err
		}
		return p.Print(all, func(s console.Screen) {
			rows := [][]console.Cell{console.Cells("NAME", "CLUSTER", "HOSTS")}
			for _, c := range all.Contexts {
				rows = append(rows, console.Cells(c.Name, console.OrDash(c.Cluster), strings.Join(c.Hosts, " ")))
			}
			s.Table(rows)
		})
	}
	c.AddCommand(createContext(e), removeContext(e))
	return c
}

func createContext(e cli.Env) *cobra.Command {
	c := &cobra.Command{
		Use:   "create NAME URL...",
		Short: "Create or replace a context",
		Long: `create connects to the first host that responds and records the ID of its cluster.
Later commands skip a host that belongs to another cluster.`,
		Example: "  supervisord context create prod ssh://deploy@web1 ssh://deploy@web2 ssh://deploy@web3",
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) < 2 {
				return cli.Want("NAME", "URL...")(cmd, args)
			}
			return nil
		},
	}
	p := cli.NewPrinter(e, c)
	c.RunE = func(cmd *cobra.Command, args []string) error {
		if err := cli.CheckContextName(args[0]); err != nil {
			return err
		}
		made, err := cli.SaveContext(cmd.Context(), e, remote.Context{Name: args[0], Hosts: args[1:]})
		if err != nil {
			return err
		}
		return p.Print(made, func(s console.Screen) { s.Printf("context %s is cluster %s\n", made.Name, made.Cluster) })
	}
	return c
}

func removeContext(e cli.Env) *cobra.Command {
	c := &cobra.Command{
		Use:     "remove NAME",
		Short:   "Remove a context from this machine",
		Example: "  supervisord context remove prod",
		Args:    cli.Want("NAME"),
	}
	p := cli.NewPrinter(e, c)
	c.RunE = func(_ *cobra.Command, args []string) error {
		all, err := e.Contexts()
		if err != nil {
			return err
		}
		gone, found := all.Get(args[0])
		if !found {
			return cli.NoContext(args[0])
		}
		if err := all.Without(gone.Name).Write(remote.ContextsFile(e.Lookup)); err != nil {
			return err
		}
		return p.Print(gone, func(s console.Screen) { s.Printf("removed context %s\n", gone.Name) })
	}
	return c
}

// ImplyContext selects the default context on a machine that is not a host.
func ImplyContext(e cli.Env, cmd *cobra.Command) {
	if cmd.Hidden || managesThisMachine(cmd) || cmd.Flags().Changed("socket") || cli.Installed() {
		return
	}
	// The command may not need a daemon.
	if err := e.ImplyContext(); err != nil {
		fmt.Fprintln(e.Err, "warning:", err)
	}
	if !e.To.Implied() {
		return
	}
	// If up deploys to another cluster from this directory, down must not stop the default one.
	name, err := cli.DirectoryContext()
	if err != nil {
		fmt.Fprintln(e.Err, "warning:", err)
	}
	if name != cli.DefaultContext {
		e.To.DropImpliedContext()
	}
}
