package hosts

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/supervisord/supervisord/cmd/supervisord/internal/cli"
	"github.com/supervisord/supervisord/cmd/supervisord/internal/console"
	"github.com/supervisord/supervisord/internal/base/ctxtime"
	"github.com/supervisord/supervisord/supervisor/api"
)

// Drain returns the "hosts drain" command.
func Drain(e cli.Env) *cobra.Command {
	var wait, permanent bool
	var timeout time.Duration
	c := &cobra.Command{
		Use:   "drain HOST",
		Short: "Move instances off a host and stop placing new ones on it",
		Long: `drain moves a host's instances to other hosts and stops placing new instances on
it. Each replacement starts before the old instance stops. Stateful instances
stay with their data, except that a database with a standby is switched to it.
Services that read that data stay too. drain lists what stays, and --wait
returns once a reboot is safe. Run "hosts resume" to end the drain.

A standby on the host is stopped, and catches up after the drain. If the drain
lasts 30 minutes or is --permanent, the standby is built on another host.

The host pool deletes a machine once it is drained, and replaces it if needed.`,
		Example:           "  supervisord hosts drain web3 --wait",
		Args:              cli.Want("HOST"),
		ValidArgsFunction: cli.Names(e, cli.Hosts),
	}
	c.Flags().BoolVar(&wait, "wait", false, "wait until all movable instances have moved and a reboot is safe")
	c.Flags().BoolVar(&permanent, "permanent", false, "also move standbys and WAL receivers, because the host will be removed")
	cli.RegisterTimeout(c, &timeout, cli.DefaultDrainTimeout)
	return cli.Answer(e, c, func(ctx context.Context, client *api.Client, args []string) (api.Host, error) {
		if !wait && c.Flags().Changed("timeout") {
			fmt.Fprintln(e.Err, "warning: --timeout has no effect without --wait")
		}
		drain := client.DrainHost
		if permanent {
			drain = client.DrainHostPermanently
		}
		warnings := cli.DrainWarnings(ctx, client, args)
		h, err := drain(ctx, args[0])
		if err != nil {
			return h, err
		}
		fmt.Fprint(e.Err, warnings)
		if !wait {
			return h, nil
		}
		if h.Drain != nil && !c.Flags().Changed("timeout") {
			timeout += time.Duration(h.Drain.AddressTTLSeconds) * time.Second
		}
		drained, err := awaitDrained(ctx, client, e, h, timeout)
		if h.Pool && errors.Is(err, api.ErrNotFound) {
			// The pool has already removed the host.
			return api.Host{Name: h.Name, Pool: true, Role: api.RoleNone, State: api.HostDraining}, nil
		}
		return drained, err
	}, func(s console.Screen, h api.Host) {
		if wait {
			s.Printf("%s is drained\n", h.Name)
		} else {
			s.Printf("draining %s; %s left\n", h.Name, console.Counted(h.Instances, "instance"))
		}
		if h.Drain != nil {
			s.Printf("%s", describeDowntime(h.Name, h.Drain.Downtime))
		}
		if h.Pool {
			s.Printf("the host pool deletes the drained machine\n")
		}
	})
}

// awaitDrained waits until a host can be rebooted, and prints the progress.
func awaitDrained(ctx context.Context, client *api.Client, e cli.Env, h api.Host, timeout time.Duration) (api.Host, error) {
	limited, cancel := cli.WithTimeout(ctx, timeout)
	defer cancel()
	if h.Drain == nil {
		// This is a pool host, or the daemon has not applied the drain yet.
		err := awaitEmpty(limited, client, e, h.Name, timeout)
		if err == nil {
			h, err = client.Host(ctx, h.Name)
		}
		if err != nil || h.Drain == nil {
			return h, err
		}
	}
	for printed := ""; ; {
		switch {
		case h.Drain == nil:
			return h, fmt.Errorf("the drain of %s was ended", h.Name)
		case h.Drain.Waiting == "":
			return h, nil
		case h.Drain.Waiting != printed:
			printed = h.Drain.Waiting
			fmt.Fprintln(e.Err, printed)
		}
		err := ctxtime.Sleep(limited, cli.DrainPollInterval)
		if err != nil {
			return h, fmt.Errorf("after %s, %s; run supervisord status for details", timeout, printed)
		}
		if h, err = client.Host(ctx, h.Name); err != nil {
			return h, err
		}
	}
}

// awaitEmpty waits until only stateful instances remain on a host, and prints
// the progress. ctx ends after timeout.
func awaitEmpty(ctx context.Context, client *api.Client, e cli.Env, name string, timeout time.Duration) error {
	printed := -1
	for {
		left, err := movable(ctx, client, name)
		remaining := fmt.Sprintf("%s left on %s: %s", console.Counted(len(left), "instance"), name, strings.Join(left, ", "))
		switch {
		case err != nil:
			return err
		case len(left) == 0:
			return nil
		case len(left) != printed:
			printed = len(left)
			fmt.Fprintln(e.Err, remaining)
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("after %s %s; run supervisord status to see what they are waiting for", timeout, remaining)
		case <-time.After(cli.DrainPollInterval):
		}
	}
}

// movable returns the names of the instances that a drain takes off a host.
func movable(ctx context.Context, client *api.Client, host string) ([]string, error) {
	h, err := client.Host(ctx, host)
	if err != nil {
		return nil, err
	}
	if client, err = cli.AllProjects(ctx, client); err != nil {
		return nil, err
	}
	data := map[string]bool{}
	for _, s := range h.Data {
		data[s] = true
	}
	if len(data) > 0 {
		databases, err := api.Data{Client: client}.Databases(ctx)
		if err != nil {
			return nil, err
		}
		// A primary is switched to its standby, and a standby is promoted where it is.
		for _, s := range databases.Standbys {
			data[s.Service] = data[s.Service] && s.Host == ""
		}
	}
	instances, err := client.Instances(ctx)
	if err != nil {
		return nil, err
	}
	services, err := client.Services(ctx)
	if err != nil {
		return nil, err
	}
	var left []string
	for _, i := range instances.Instances {
		// A preview that fits nowhere else does not hold up a drain.
		stuck := slices.ContainsFunc(services.Services, func(s api.Service) bool { return s.Name == i.Service && s.Preview && s.Pending != "" })
		if i.Host == host && !stuck && !data[i.Service] && !slices.Contains(h.Readers, i.Service) {
			left = append(left, i.Name)
		}
	}
	return left, nil
}

// Resume returns the "hosts resume" command.
func Resume(e cli.Env) *cobra.Command {
	c := &cobra.Command{
		Use:               "resume HOST",
		Short:             "Place instances on a drained host again",
		Example:           "  supervisord hosts resume web3",
		Args:              cli.Want("HOST"),
		ValidArgsFunction: cli.Names(e, cli.Hosts),
	}
	return cli.Answer(e, c, func(ctx context.Context, client *api.Client, args []string) (api.Host, error) {
		return client.ResumeHost(ctx, args[0])
	}, func(s console.Screen, h api.Host) { s.Printf("%s accepts instances again\n", h.Name) })
}
