package operate

import (
	"context"
	"errors"
	"net"
	"net/url"
	"strings"

	"github.com/spf13/cobra"

	"github.com/supervisord/supervisord/cmd/supervisord/internal/cli"
	"github.com/supervisord/supervisord/cmd/supervisord/internal/console"
	"github.com/supervisord/supervisord/supervisor/api"
)

// Page returns the ui command.
func Page(e cli.Env) *cobra.Command {
	var signOut bool
	c := &cobra.Command{
		Use:   "ui",
		Short: "Print a sign-in link for the web UI",
		Long: `Print a sign-in link for the web UI.

Users of the host can view the web UI without signing in, unless the daemon runs
with --require-token or --allow-host. Signing in gives the browser your role for
12 hours, or until the daemon restarts. The link works once and expires after 10
minutes.`,
		Example: `  supervisord ui
  supervisord ui --sign-out`,
		Args: cli.Want(),
	}
	c.Flags().BoolVar(&signOut, "sign-out", false, "end all browser sessions on all hosts instead")
	return cli.Answer(e, c, func(ctx context.Context, client *api.Client, _ []string) (api.SignInCode, error) {
		if signOut && e.To.Project() != "" {
			return api.SignInCode{}, cli.Usage(errors.New("--sign-out applies to the entire cluster, and cannot be combined with --project"))
		}
		if signOut {
			return api.SignInCode{}, api.Access{Client: client}.SignOutBrowsers(ctx)
		}
		code, err := api.SignInCodeFrom(ctx, client)
		if e.To.Project() != "" {
			code.Page += "?project=" + e.To.Project()
		}
		return code, err
	}, func(s console.Screen, code api.SignInCode) {
		if signOut {
			s.Printf("all browsers that used a link are signed out; to lock out a browser that has a token, revoke the token\n")
			return
		}
		s.Printf("%s#sign-in=%s\n", code.Page, code.Code)
		page, err := url.Parse(code.Page)
		login := e.To.Login()
		// In an SSH session, this is "CLIENT PORT SERVER PORT".
		connection, _ := e.Lookup("SSH_CONNECTION")
		if ends := strings.Fields(connection); login == "" && len(ends) == 4 {
			login = "ssh://" + e.User() + "@" + net.JoinHostPort(ends[2], ends[3])
		}
		if err != nil || login == "" || page.Hostname() != "127.0.0.1" {
			return
		}
		s.Printf("\n")
		s.Paragraph("The web UI listens only on the host's loopback address. Before you open the link, run this on your computer:", console.Faint)
		s.Printf("  ssh -N -L %[1]s:127.0.0.1:%[1]s %s\n", page.Port(), login)
	})
}
