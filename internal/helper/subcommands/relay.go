package subcommands

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/supervisord/supervisord/internal/helper/lease"
	"github.com/supervisord/supervisord/internal/helper/relay"
	"github.com/supervisord/supervisord/internal/helper/socket"
	"github.com/supervisord/supervisord/internal/helper/vip"
)

// relayCommand returns the command run by the containers that relay connections
// between hosts. Only the daemon calls it.
func relayCommand() *cobra.Command {
	o := relay.Options{}
	refuse := false
	balance := false
	redirects := ""
	nginx := ""
	var keep bool
	var acceptFor time.Duration
	c := &cobra.Command{
		Use:    "relay",
		Short:  "Relay connections between hosts (started by the daemon)",
		Hidden: true,
		Args:   cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			switch {
			case keep:
				return lease.Keep(cmd.Context(), o.Dir, slog.New(slog.NewTextHandler(cmd.ErrOrStderr(), nil)))
			case acceptFor > 0:
				return socket.AcceptFor(cmd.Context(), acceptFor, strings.Split(o.Listen, ","))
			case refuse:
				return relay.Refuse()
			case balance:
				return vip.Serve(cmd.Context(), o.Dir)
			case nginx != "":
				to, err := netip.ParseAddrPort(nginx)
				if err != nil {
					return fmt.Errorf("--connect: %w", err)
				}
				return vip.Connect(cmd.Context(), o.Dir, to, slog.New(slog.NewTextHandler(cmd.ErrOrStderr(), nil)))
			case redirects != "":
				var all []vip.Redirect
				if err := json.Unmarshal([]byte(redirects), &all); err != nil {
					return fmt.Errorf("--redirect: %w", err)
				}
				return vip.SetRedirects(all)
			}
			o.Log = slog.New(slog.NewTextHandler(cmd.ErrOrStderr(), nil))
			err := relay.Run(cmd.Context(), o)
			if cmd.Context().Err() != nil && errors.Is(err, context.Canceled) {
				return nil
			}
			return err
		},
	}
	c.Flags().BoolVar(&refuse, "refuse", false, "refuse new connections to this network namespace and exit")
	c.Flags().DurationVar(&acceptFor, "accept", 0, "accept and close connections to the addresses in --listen for this long, and exit")
	c.Flags().BoolVar(&keep, "lease", false, "close the database in this network namespace unless its standby confirms commits")
	c.Flags().BoolVar(&balance, "balance", false, "balance the connections to this network namespace")
	c.Flags().StringVar(&nginx, "connect", "", "open connections to this address of nginx for a load balancer")
	c.Flags().StringVar(&redirects, "redirect", "", "set the redirects of this network namespace, as JSON, and exit")
	c.Flags().BoolVar(&o.Tunnel, "tunnel", false, "carry connections to the loopback interface of a container")
	c.Flags().StringVar(&o.Dir, "dir", "", "directory containing the relay's configuration")
	c.Flags().StringVar(&o.Identity, "identity", "", "directory containing this host's certificate")
	c.Flags().StringVar(&o.Listen, "listen", "", "address for other hosts")
	return c
}
