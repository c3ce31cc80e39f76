package hosts

import (
	"slices"

	"github.com/spf13/cobra"

	"github.com/supervisord/supervisord/cmd/supervisord/internal/cli"
	"github.com/supervisord/supervisord/cmd/supervisord/internal/console"
	"github.com/supervisord/supervisord/supervisor/api"
)

// Hosts returns the hosts command, which lists the hosts. The caller adds the
// subcommands that change a host.
func Hosts(e cli.Env) *cobra.Command {
	c := &cobra.Command{
		Use:   "hosts",
		Short: "List, maintain, drain and remove hosts",
		Example: `  supervisord hosts
  supervisord hosts drain web3 --wait`,
		Args: cli.Subcommand,
	}
	p := cli.NewPrinter(e, c)
	c.RunE = func(cmd *cobra.Command, _ []string) error {
		return e.WithClient(func(client *api.Client) error {
			a, err := client.Status(cmd.Context())
			if err != nil {
				return err
			}
			return p.Print(api.Hosts{Hosts: a.Hosts, Pool: a.Pool}, func(s console.Screen) {
				cli.WarnPartitioned(s, a)
				s.Table(withVersions(cli.HostRows(a.Hosts, a.At), a.Hosts))
				printPool(s, a.Pool, a.At)
				cli.PrintOutdatedHelpers(s, a.Hosts)
			})
		})
	}
	return c
}

// withVersions inserts the versions of the kernel and of Docker before the notes of hostRows.
func withVersions(rows [][]console.Cell, hosts []api.Host) [][]console.Cell {
	note := len(rows[0]) - 1
	rows[0] = slices.Insert(rows[0], note, console.Cells("KERNEL", "DOCKER")...)
	for n, h := range hosts {
		rows[n+1] = slices.Insert(rows[n+1], note, console.Cells(console.OrDash(h.Kernel), console.OrDash(h.Docker))...)
	}
	return rows
}
