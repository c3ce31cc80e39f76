package hosts

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/supervisord/supervisord/cmd/supervisord/internal/cli"
	"github.com/supervisord/supervisord/cmd/supervisord/internal/console"
	"github.com/supervisord/supervisord/supervisor/api"
)

// Token returns the token command.
func Token(e cli.Env) *cobra.Command {
	c := &cobra.Command{
		Use:     "token",
		Short:   "Create, list and revoke join tokens",
		Example: "  supervisord token create",
		Args:    cli.Subcommand,
		RunE:    e.NeedsSubcommand,
	}
	c.AddCommand(createToken(e), listTokens(e), revokeToken(e))
	return c
}

func createToken(e cli.Env) *cobra.Command {
	var ttl time.Duration
	var hosts int
	c := &cobra.Command{
		Use:   "create",
		Short: "Create a join token and print the join command",
		Long: `Create a join token and print the command to run on the new host. Anyone with
the token can add a host to the cluster, and every host has full control of the
cluster. Protect the token like a root password until it is used or expires.`,
		Example: `  supervisord token create
  supervisord token create --hosts 2 --ttl 1h`,
		Args: cli.Want(),
	}
	c.Flags().DurationVar(&ttl, "ttl", 24*time.Hour, "how long the token is valid, from 1 minute to 30 days")
	c.Flags().IntVar(&hosts, "hosts", 1, "number of hosts that can join with the token, up to 100")
	p := cli.NewPrinter(e, c)
	c.RunE = func(cmd *cobra.Command, _ []string) error {
		return e.WithClient(func(client *api.Client) error {
			t, err := api.Admissions{Client: client}.CreateToken(cmd.Context(), api.CreateToken{TTLSeconds: ttl.Seconds(), Hosts: hosts})
			if err != nil {
				return err
			}
			return printInvitation(p, invitation{Address: t.Address, Token: t.Token, Expires: t.Expires})
		})
	}
	return c
}

func listTokens(e cli.Env) *cobra.Command {
	c := &cobra.Command{
		Use:     "list",
		Short:   "List join tokens without their secrets",
		Example: "  supervisord token list",
		Args:    cli.Want(),
	}
	return cli.Answer(e, c, func(ctx context.Context, client *api.Client, _ []string) (api.Tokens, error) {
		return api.Admissions{Client: client}.Tokens(ctx)
	}, func(s console.Screen, a api.Tokens) {
		rows := [][]console.Cell{console.Cells("TOKEN", "CREATED", "JOINED", "EXPIRES")}
		for _, t := range a.Tokens {
			expires := console.Cell{Text: console.Stamp(t.Expires)}
			if t.Expired {
				expires = console.Cell{Text: expires.Text + " (expired)", As: console.Faint}
			}
			joined := "any number"
			if t.Hosts > 0 {
				joined = fmt.Sprintf("%d of %d", t.Joined, t.Hosts)
			}
			rows = append(rows, []console.Cell{{Text: t.ID}, {Text: console.Stamp(t.Created)}, {Text: joined}, expires})
		}
		s.Table(rows)
	})
}

func revokeToken(e cli.Env) *cobra.Command {
	var id string
	c := &cobra.Command{
		Use:     "revoke ID",
		Short:   "Revoke a token before it expires",
		Example: `  supervisord token revoke ID   # from "supervisord token list"`,
		Args:    cli.Want("ID"),
	}
	return cli.Answer(e, c, func(ctx context.Context, client *api.Client, args []string) (api.Tokens, error) {
		id = args[0]
		return api.Admissions{Client: client}.RevokeToken(ctx, id)
	}, func(s console.Screen, _ api.Tokens) { s.Printf("token %s is revoked\n", id) })
}
