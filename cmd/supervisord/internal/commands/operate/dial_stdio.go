package operate

import (
	"errors"
	"fmt"
	"io/fs"
	"runtime"
	"slices"

	"github.com/spf13/cobra"

	"github.com/supervisord/supervisord/cmd/supervisord/internal/cli"
	"github.com/supervisord/supervisord/cmd/supervisord/internal/remote"
	"github.com/supervisord/supervisord/supervisor/api"
)

// DialStdio returns the command that a client runs on a host through ssh.
func DialStdio(e cli.Env) *cobra.Command {
	return &cobra.Command{
		Use:    "dial-stdio",
		Short:  "Connect standard input and output to the daemon's socket (started by a client over SSH)",
		Hidden: true,
		Args:   cli.Want(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			// The user's environment on the host may select another daemon.
			client, err := api.NewClient(api.Target{Socket: e.To.Socket()})
			if err != nil {
				return err
			}
			status, err := client.Status(cmd.Context())
			client.Close()
			if e, ok := errors.AsType[*api.UnreachableError](err); ok {
				// The client reports that the daemon is unreachable.
				return &api.Error{Message: e.Err.Error(), Hint: sshHint(e)}
			}
			if err != nil {
				return err
			}
			return remote.Relay(cmd.Context(), e.To.Socket(), remote.Greeting{Cluster: status.Cluster, Connected: status.Connected}, e.In, e.Out)
		},
	}
}

func sshHint(e *api.UnreachableError) string {
	if errors.Is(e.Err, fs.ErrPermission) {
		return "on the host, set SUPERVISORD_SOCKET_GROUP in /etc/default/supervisord to a group of this user, and run sudo systemctl restart supervisord"
	}
	return "on the host, " + cli.StartHint(cli.Installed())
}

// CheckRunsHere returns an error if a command manages the machine that it runs on, and
// the user expects it to act on another or this machine cannot be a host.
func CheckRunsHere(e cli.Env, cmd *cobra.Command) error {
	if !managesThisMachine(cmd) {
		return nil
	}
	switch {
	case runtime.GOOS != "linux":
		return cli.Invalid(fmt.Errorf("this command needs a Linux host; on %s, supervisord is only a client", runtime.GOOS))
	case e.To.OverSSH() && cmd.Name() != "demo":
		return cli.Invalid(errors.New("this command changes the machine that it runs on; log in to the host and run it there, without --context or --url"))
	}
	return nil
}

func managesThisMachine(cmd *cobra.Command) bool {
	return cmd.Parent() == cmd.Root() && slices.Contains([]string{"install", "init", "join", "leave", "recover", "run", "demo"}, cmd.Name())
}
