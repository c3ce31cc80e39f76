package hosts

import (
	"context"
	"fmt"
	"net/netip"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/supervisord/supervisord/cmd/supervisord/internal/cli"
	"github.com/supervisord/supervisord/cmd/supervisord/internal/console"
	"github.com/supervisord/supervisord/internal/cluster/membership"
	"github.com/supervisord/supervisord/supervisor"
)

// Init returns the init command.
func Init(e cli.Env) *cobra.Command {
	o := membership.InitOptions{}
	var noStart bool
	c := &cobra.Command{
		Use:   "init",
		Short: "Create a cluster that other hosts can join",
		Long: `init makes this host the first member of a cluster. It creates the cluster CA
and this host's certificate, restarts the daemon, and prints the command to run
on other hosts to join. Everything on this host keeps running.

On a host that is already a member, --advertise and --address change its address.
The host keeps its data. init restarts the daemon and waits until the instances
on the previous address are replaced. Change one host at a time.`,
		Example: `  supervisord init
  supervisord init --advertise 10.0.0.11 --token-hosts 2`,
		Args: cli.Want(),
	}
	p := cli.NewPrinter(e, c)
	c.RunE = func(cmd *cobra.Command, _ []string) error {
		member, err := membership.Read(o.StateDir)
		if err != nil {
			return err
		}
		if member != nil && (o.Advertise != "" || o.Address != "") {
			return changeAddress(cmd.Context(), e, p, *member, o, noStart)
		}
		first, err := membership.Init(cmd.Context(), o)
		if err != nil {
			return err
		}
		if err := start(cmd.Context(), e, first.Address, noStart); err != nil {
			return err
		}
		return printInvitation(p, invitation{Address: first.Address, Token: first.Token, Expires: first.Expires})
	}
	registerMember(c.Flags(), &o.StateDir, &o.Host, &o.Advertise, &o.Address)
	c.Flags().BoolVar(&noStart, "no-start", false, "do not restart the daemon")
	c.Flags().DurationVar(&o.TokenTTL, "token-ttl", 24*time.Hour, "how long the first token is valid")
	c.Flags().IntVar(&o.TokenHosts, "token-hosts", 1, "number of hosts that can join with the first token")
	return c
}

// start warns if a firewall blocks the advertised address, and then restarts
// the daemon unless the operator opted out.
func start(ctx context.Context, e cli.Env, advertise string, not bool) error {
	at, err := netip.ParseAddrPort(advertise)
	if err != nil {
		return fmt.Errorf("address for the other hosts: %w", err)
	}
	warnOfFirewall(ctx, e.Err, firewallOnHost, int(at.Port()))
	if not {
		fmt.Fprintln(e.Err, "This takes effect when the daemon starts.")
		return nil
	}
	return restartDaemon(ctx, e)
}

// invitation holds everything that another host needs to join.
type invitation struct {
	Address string    `json:"address"`
	Token   string    `json:"token"`
	Expires time.Time `json:"expires"`
}

// printInvitation prints the join command for another host. Only the command
// goes to stdout, so that it can be piped; the explanation goes to stderr.
func printInvitation(p *cli.Printer, i invitation) error {
	if !p.JSON {
		fmt.Fprintf(p.Err, "To join another host, run this there before %s:\n", console.Stamp(i.Expires))
	}
	return p.Print(i, func(s console.Screen) { s.Printf("supervisord join %s --token %s\n", i.Address, i.Token) })
}

// registerMember adds the flags shared by init and join.
func registerMember(to *pflag.FlagSet, stateDir, host, advertise, address *string) {
	cli.Settings(to, func(fs *pflag.FlagSet) {
		fs.StringVar(stateDir, "state-dir", supervisor.DefaultOptions().StateDir, "directory of the replicated state")
		fs.StringVar(host, "host", "", "name of this host in the cluster (default: the hostname)")
		fs.StringVar(advertise, "advertise", "", fmt.Sprintf("IP or IP:port that other hosts use to reach this host (default: its private address if possible, port %d)", membership.PeerPort))
		fs.StringVar(address, "address", "", "IP address that instances are published on (default: the --advertise address)")
	})
}
