package hosts

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/supervisord/supervisord/cmd/supervisord/internal/cli"
	"github.com/supervisord/supervisord/cmd/supervisord/internal/console"
	"github.com/supervisord/supervisord/internal/base/text"
	"github.com/supervisord/supervisord/internal/cluster/membership"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/supervisor/api"
)

// maxToken is the maximum size of a token read from standard input.
const maxToken = 4 << 10

// Join returns the join command.
func Join(e cli.Env) *cobra.Command {
	o := membership.JoinOptions{}
	var noStart bool
	var tokenFile string
	c := &cobra.Command{
		Use:   "join ADDRESS",
		Short: "Add this host to a cluster",
		Long: `join adds this host to the cluster that the host at ADDRESS belongs to. It
obtains a certificate and restarts the daemon. To get the full command, run
"supervisord init" or "supervisord token create" on a host in the cluster. A
token on the command line is briefly visible to other users of this host; use
--token - to read it from standard input, or --join-token-file to read it from a
file.

If the daemon is running but has never had a compose file, join sets its state
aside. A host that has run a project is rejected.

Requests between hosts are not encrypted, so join rejects public addresses
unless you name this host's address with --advertise.`,
		Example: `  supervisord join 10.0.0.11:7946 --token SVD1...
  supervisord join 10.0.0.11:7946 --join-token-file token.txt`,
		Args: cli.Want("ADDRESS"),
	}
	p := cli.NewPrinter(e, c)
	c.RunE = func(cmd *cobra.Command, args []string) error {
		o.To = args[0]
		var err error
		if o.Token, err = readToken(e.In, o.Token, tokenFile); err != nil {
			return cli.Usage(err)
		}
		joined, err := membership.Join(cmd.Context(), o)
		if errors.Is(err, membership.ErrOwnState) && !noStart && isUnused(cmd.Context(), e, o.StateDir) {
			joined, err = joinInstead(cmd.Context(), e, o, systemctl)
		}
		if err != nil {
			return err
		}
		if err := start(cmd.Context(), e, joined.Advertise, noStart); err != nil {
			return err
		}
		if !noStart {
			awaitRoutable(cmd.Context(), e)
		}
		answer := struct {
			Cluster string `json:"cluster"`
			Host    string `json:"host"`
			Address string `json:"address"`
		}{joined.Cluster, joined.Host, joined.Advertise}
		return p.Print(answer, func(s console.Screen) {
			s.Printf("%s has joined cluster %s at %s\n", joined.Host, joined.Cluster, joined.Advertise)
		})
	}
	registerMember(c.Flags(), &o.StateDir, &o.Host, &o.Advertise, &o.Address)
	c.Flags().BoolVar(&noStart, "no-start", false, "do not restart the daemon")
	// This join token shadows the global --token, which is for calls over
	// --url.
	c.Flags().StringVar(&o.Token, "token", "", "the join token, or - to read it from standard input")
	c.Flags().StringVar(&tokenFile, "join-token-file", "", "file containing the join token")
	return c
}

// routableTimeout is how long join waits for instances that this host can reach.
const routableTimeout = 2 * time.Minute

// awaitRoutable waits until this host can route to every site. Instances that the
// first host started while it was alone listen on its loopback address, and are
// replaced only after a second host has joined. The host has joined in any case, so
// a timeout is only a warning.
func awaitRoutable(ctx context.Context, e cli.Env) {
	for end, told := time.Now().Add(routableTimeout), false; ; told = true {
		var waiting []string
		err := e.WithClient(func(client *api.Client) (err error) {
			waiting, err = unroutable(ctx, client)
			return err
		})
		switch {
		case errors.Is(err, api.ErrUnreachable), err == nil && len(waiting) == 0:
			// Without a systemd unit, no daemon was started.
			return
		case err != nil:
			fmt.Fprintf(e.Err, "warning: cannot check that this host serves all sites: %v\n", err)
			return
		case time.Now().After(end):
			fmt.Fprintf(e.Err, "warning: this host does not serve %s yet; check supervisord status before you send traffic to it\n", strings.Join(waiting, ", "))
			return
		case !told:
			fmt.Fprintf(e.Err, "waiting until this host serves %s\n", strings.Join(waiting, ", "))
		}
		time.Sleep(200 * time.Millisecond)
	}
}

// unroutable returns the services that have ready instances, but none that this
// host's nginx routes to.
func unroutable(ctx context.Context, client *api.Client) ([]string, error) {
	client, err := cli.AllProjects(ctx, client)
	if err != nil {
		return nil, err
	}
	status, err := client.Status(ctx)
	if err != nil {
		return nil, err
	}
	all, err := client.Instances(ctx)
	loopback := map[string]bool{}
	for _, h := range status.Hosts {
		loopback[h.Name] = h.Name == status.Host || net.ParseIP(h.Address).IsLoopback()
	}
	routable := map[string]bool{}
	for _, i := range all.Instances {
		if at, err := netip.ParseAddrPort(i.Address); err == nil && i.Phase == state.Ready {
			routable[i.Service] = routable[i.Service] || (i.Routed && (loopback[i.Host] || !at.Addr().IsLoopback()))
		}
	}
	maps.DeleteFunc(routable, func(_ string, ok bool) bool { return ok })
	return slices.Sorted(maps.Keys(routable)), err
}

// readToken returns the join token from the flag, a file or standard input.
func readToken(stdin io.Reader, content, file string) (string, error) {
	switch {
	case content == "" && file == "":
		return "", errors.New("--token or --join-token-file is required; to get a token, run supervisord token create on a host in the cluster")
	case content != "" && file != "":
		return "", errors.New("--token and --join-token-file cannot be combined")
	case file != "":
		data, err := text.ReadFile(file)
		return strings.TrimSpace(string(data)), err
	case content == "-":
		data, err := io.ReadAll(io.LimitReader(stdin, maxToken))
		return strings.TrimSpace(text.Decode(string(data))), err
	}
	return content, nil
}
