package operate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/supervisord/supervisord/cmd/supervisord/internal/cli"
	"github.com/supervisord/supervisord/cmd/supervisord/internal/console"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/supervisor/api"
)

func APIToken(e cli.Env) *cobra.Command {
	c := &cobra.Command{
		Use:   "api-token",
		Short: "Create, list and revoke API tokens",
		Example: `  supervisord api-token create ci --role deploy
  supervisord api-token revoke ci`,
		Args: cli.Subcommand,
		RunE: e.NeedsSubcommand,
	}
	c.AddCommand(createAPIToken(e), listAPITokens(e), revokeAPIToken(e))
	return c
}

func createAPIToken(e cli.Env) *cobra.Command {
	var role string
	var projects []string
	var ttl time.Duration
	c := &cobra.Command{
		Use:   "create NAME",
		Short: "Create an API token and print it",
		Long: `Create an API token that works on every host. The token is printed once, as the
only standard output, and cannot be shown again.

Roles:
  read      view the status and read logs
  deploy    also change the images of existing services, and rehearse them
  admin     do everything, like root on every host
  rehearse  only run images with deploy --rehearse, on a copy of the real data,
            and get the report but not the jobs' output

With --projects, the token works only in the matching side projects. With the
deploy role, it can also create and remove them, and deploy compose files that
give no access to the hosts.`,
		Example: `  supervisord api-token create ci --role deploy
  supervisord api-token create previews --role deploy --projects 'pr-*'
  supervisord api-token create prometheus --role read --ttl 8760h`,
		Args: cli.Want("NAME"),
	}
	c.Flags().StringVar(&role, "role", string(state.APIRead), "read, rehearse, deploy or admin")
	c.Flags().StringSliceVar(&projects, "projects", nil, "limit the token to these side projects; * matches any text")
	c.Flags().DurationVar(&ttl, "ttl", 90*24*time.Hour, "how long the token is valid, from 1 minute to 10 years")
	return cli.Answer(e, c, func(ctx context.Context, client *api.Client, args []string) (api.AccessToken, error) {
		if ttl < time.Minute {
			return api.AccessToken{}, cli.Usage(fmt.Errorf("--ttl %s: must be at least 1m", ttl))
		}
		patterns := strings.Join(projects, ",")
		if patterns == "" && c.Flags().Changed("projects") {
			return api.AccessToken{}, cli.Usage(errors.New("--projects is empty; omit it for a token of the entire cluster"))
		}
		return api.Access{Client: client}.CreateToken(ctx, api.CreateAccessToken{
			Name: args[0], Role: state.APIRole(role), TTLSeconds: ttl.Seconds(), Projects: patterns,
		})
	}, func(s console.Screen, t api.AccessToken) {
		if t.Projects != "" {
			fmt.Fprintln(e.Err, "note: unless the daemons run with --require-token, the hosts' local users can read the status of any project without a token")
		}
		s.Printf("%s\n", t.Token)
		fmt.Fprintf(e.Err, "token %s has the %s role and expires at %s; it is not shown again\n", t.Name, t.Role, console.Stamp(t.Expires))
	})
}

func listAPITokens(e cli.Env) *cobra.Command {
	c := &cobra.Command{
		Use:     "list",
		Short:   "List API tokens without their secrets",
		Example: "  supervisord api-token list",
		Args:    cli.Want(),
	}
	return cli.Answer(e, c, func(ctx context.Context, client *api.Client, _ []string) (api.AccessTokens, error) {
		return api.Access{Client: client}.Tokens(ctx)
	}, func(s console.Screen, a api.AccessTokens) {
		rows := [][]console.Cell{console.Cells("NAME", "ROLE", "CREATED", "BY", "EXPIRES", "PROJECTS")}
		for _, t := range a.Tokens {
			expires := console.Cell{Text: console.Stamp(t.Expires)}
			if t.Expired {
				expires = console.Cell{Text: expires.Text + " (expired)", As: console.Faint}
			}
			row := console.Cells(t.Name, string(t.Role), console.Stamp(t.Created), console.OrDash(t.By))
			rows = append(rows, append(row, expires, console.Cell{Text: cmp.Or(t.Projects, "(all)")}))
		}
		s.Table(rows)
	})
}

func revokeAPIToken(e cli.Env) *cobra.Command {
	var name string
	c := &cobra.Command{
		Use:   "revoke NAME",
		Short: "Revoke an API token on all hosts",
		Long: `Revoke an API token on all hosts. This also closes the token's open streams and
ends the browser sessions that it signed in.`,
		Example: "  supervisord api-token revoke ci",
		Args:    cli.Want("NAME"),
	}
	return cli.Answer(e, c, func(ctx context.Context, client *api.Client, args []string) (api.AccessTokens, error) {
		name = args[0]
		return api.Access{Client: client}.RevokeToken(ctx, name)
	}, func(s console.Screen, _ api.AccessTokens) { s.Printf("token %s is revoked\n", name) })
}

func Whoami(e cli.Env) *cobra.Command {
	c := &cobra.Command{
		Use:   "whoami",
		Short: "Show your identity and role",
		Long:  "Show the identity and role under which the daemon serves you. The command fails if\nthe daemon rejects your token.",
		Example: `  supervisord whoami
  supervisord whoami --context prod`,
		Args: cli.Want(),
	}
	return cli.Answer(e, c, func(ctx context.Context, client *api.Client, _ []string) (api.Identity, error) {
		id, err := api.Access{Client: client}.WhoAmI(ctx)
		if err == nil && id.Rejected != "" {
			err = cli.Refused(id.Rejected, "")
		}
		return id, err
	}, func(s console.Screen, id api.Identity) {
		s.Printf("name: %s\nrole: %s\n", console.OrDash(id.Name), id.Role)
		if id.Projects != "" {
			s.Printf("projects: %s\n", id.Projects)
		}
		if !id.Expires.IsZero() {
			s.Printf("expires: %s\n", console.Stamp(id.Expires))
		}
	})
}
