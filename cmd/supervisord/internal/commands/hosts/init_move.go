package hosts

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"time"

	"github.com/supervisord/supervisord/cmd/supervisord/internal/cli"
	"github.com/supervisord/supervisord/cmd/supervisord/internal/console"
	"github.com/supervisord/supervisord/internal/base/ctxtime"
	"github.com/supervisord/supervisord/internal/cluster/membership"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/supervisor/api"
)

// readdressTimeout is the timeout for replacing the instances on a host's previous address.
const readdressTimeout = 10 * time.Minute

// changeAddress gives a member the addresses in o. It can be repeated after an interruption.
func changeAddress(ctx context.Context, e cli.Env, p *cli.Printer, was membership.Record, o membership.InitOptions, noStart bool) error {
	if o.Host != "" && o.Host != was.Host {
		return fmt.Errorf("--host: this host has joined its cluster as %q, and a host's name cannot change", was.Host)
	}
	m, err := was.Moved(o.Advertise, o.Address)
	if err != nil {
		return err
	}
	// With --no-start, the address may exist only after the next boot. The advertised address may be a NAT's.
	if !noStart {
		if err := checkOwnAddress(ctx, m.Address); err != nil {
			return err
		}
	}
	if err := m.Write(o.StateDir); err != nil {
		return err
	}
	if noStart || checkRegistered(ctx, e, m) != nil {
		if err := start(ctx, e, m.Advertise, noStart); err != nil {
			return fmt.Errorf("%w; to undo the change, run: supervisord init --advertise %s --address %s", err, was.Advertise, was.Address)
		}
	}
	if !noStart && hasUnit(ctx) {
		if err := awaitAddress(ctx, e, m); err != nil {
			return err
		}
	}
	result := struct {
		Host    string `json:"host"`
		Address string `json:"address"`
	}{m.Host, m.Advertise}
	return p.Print(result, func(s console.Screen) {
		s.Printf("%s is at %s and publishes its instances on %s\n", m.Host, m.Advertise, m.Address)
	})
}

func checkOwnAddress(ctx context.Context, ip string) error {
	l, err := new(net.ListenConfig).Listen(ctx, "tcp", net.JoinHostPort(ip, "0"))
	if err != nil {
		return fmt.Errorf("%s is not an address of this host: %w", ip, err)
	}
	return l.Close()
}

var errAddressOverridden = errors.New("the daemon uses another address; remove SUPERVISORD_ADDRESS from /etc/default/supervisord and try again")

// checkRegistered returns an error unless the daemon is connected with the addresses in m.
func checkRegistered(ctx context.Context, e cli.Env, m membership.Record) error {
	return e.WithClient(func(client *api.Client) error {
		status, err := client.Status(ctx)
		if err != nil {
			return err
		}
		if !status.Connected {
			return errNotConnected
		}
		for _, h := range status.Hosts {
			if h.Name == m.Host && h.Peer == m.Advertise && h.Address == m.Address {
				return nil
			}
		}
		return errAddressOverridden
	})
}

// awaitAddress waits until the host no longer needs its previous address.
func awaitAddress(ctx context.Context, e cli.Env, m membership.Record) error {
	ctx, cancel := context.WithTimeout(ctx, readdressTimeout)
	defer cancel()
	for told := false; ; told = true {
		err := checkRegistered(ctx, e, m)
		if err == nil {
			err = e.WithClient(func(client *api.Client) error { return checkInstanceAddresses(ctx, client, m) })
		}
		if err == nil || errors.Is(err, errAddressOverridden) {
			return err
		}
		if !told {
			fmt.Fprintf(e.Err, "waiting: %v\n", err)
		}
		if ctxtime.Sleep(ctx, time.Second) != nil {
			return fmt.Errorf("%w; the change continues, so check supervisord status", err)
		}
	}
}

func checkInstanceAddresses(ctx context.Context, client *api.Client, m membership.Record) error {
	client, err := cli.AllProjects(ctx, client)
	if err != nil {
		return err
	}
	all, err := client.Instances(ctx)
	if err != nil {
		return err
	}
	var names []string
	for _, i := range all.Instances {
		host, _, err := net.SplitHostPort(i.Address)
		if err != nil || i.Host != m.Host || i.Phase == state.Done {
			continue
		}
		if ip := net.ParseIP(host); !ip.IsLoopback() && !ip.Equal(net.ParseIP(m.Address)) {
			names = append(names, i.Name)
		}
	}
	if len(names) > 0 {
		return fmt.Errorf("the previous address is still used by %s", strings.Join(names, ", "))
	}
	return nil
}
