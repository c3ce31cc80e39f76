package hosts

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"github.com/supervisord/supervisord/cmd/supervisord/internal/cli"
	"github.com/supervisord/supervisord/cmd/supervisord/internal/console"
	"github.com/supervisord/supervisord/cmd/supervisord/internal/remote"
	"github.com/supervisord/supervisord/cmd/supervisord/internal/setup"
	"github.com/supervisord/supervisord/supervisor/api"
)

// setupFlags holds the flags of the setup command.
type setupFlags struct {
	*cli.Printer
	from, network          string
	wireguard, dryRun, yes bool
	timeout                time.Duration
}

func Setup(e cli.Env) *cobra.Command {
	c := &cobra.Command{
		Use:   "setup [URL...]",
		Short: "Create, extend or upgrade a cluster over SSH",
		Long: `setup turns Debian servers into a cluster. It logs in as root or uses sudo, and
checks every host before it changes any. It installs Docker, nginx and this
version of supervisord, opens the ports in ufw or firewalld, and joins the hosts
on their private network, or through WireGuard if they have none. Finally, it
connects to port 80 of each host. It accepts Ubuntu too, but has never been
tested there.

To add a host, list it with the others. Hosts with an older version are upgraded
one at a time, and setup stops at the first host that is not healthy. After a
failure or an interruption, repeat the command.

The hosts are saved as the context that --context or the x-context of
` + cli.DefaultFile + ` names, or else as the default context. Without URLs,
setup uses the hosts of that context.`,
		Example: `  supervisord setup ssh://deploy@web1 ssh://deploy@web2 ssh://deploy@web3
  supervisord setup --context staging ssh://root@stage1
  supervisord setup --wireguard --dry-run`,
		Args: cobra.ArbitraryArgs,
	}
	f := &setupFlags{Printer: cli.NewPrinter(e, c)}
	c.RunE = func(cmd *cobra.Command, urls []string) error { return f.run(cmd.Context(), urls) }
	c.Flags().BoolVar(&f.dryRun, "dry-run", false, "print the checks and the plan, and change nothing")
	c.Flags().BoolVar(&f.wireguard, "wireguard", false, "connect the hosts through WireGuard even if they share a network")
	c.Flags().StringVar(&f.network, "network", "", "subnet of the hosts' cluster addresses, such as 10.0.0.0/24")
	c.Flags().StringVar(&f.from, "from", "", "directory with the files of make release, or a Linux binary, for hosts that cannot run this binary")
	c.Flags().BoolVarP(&f.yes, "yes", "y", false, "replace nginx's sites, or another build of this version, without asking")
	cli.RegisterTimeout(c, &f.timeout, 5*time.Minute)
	c.Flags().Lookup("timeout").Usage = "how long to wait for each host to become healthy, or 0 for no limit"
	return c
}

func (f *setupFlags) options() (setup.Options, error) {
	o := setup.Options{Version: f.ReadVersion().Version, WireGuard: f.wireguard}
	if f.network == "" {
		return o, nil
	}
	network, err := netip.ParsePrefix(f.network)
	if err != nil {
		return o, fmt.Errorf("--network: %q: expected a subnet such as 10.0.0.0/24", f.network)
	}
	o.Network = network.Masked()
	if ip := o.Network.Addr(); f.wireguard && (!ip.Is4() || !ip.IsPrivate()) {
		return o, fmt.Errorf("--network: %q: expected a private IPv4 subnet for WireGuard", f.network)
	}
	return o, nil
}

func (f *setupFlags) run(ctx context.Context, urls []string) (err error) {
	options, err := f.options()
	if err != nil {
		return cli.Usage(err)
	}
	saved, err := f.savedContext()
	if err != nil {
		return err
	}
	addresses, err := setupAddresses(urls, saved)
	if err != nil {
		return cli.Usage(err)
	}
	hosts, errs := make([]*setup.Host, len(addresses)), make([]error, len(addresses))
	shells := make([]*remote.Shell, len(addresses))
	// The logins take turns, because each may ask the user something.
	for n, a := range addresses {
		fmt.Fprintf(f.Err, "checking %s\n", a)
		shells[n], errs[n] = remote.OpenShell(ctx, a, f.Environ, func() (string, error) { return f.askPassword(a) })
		if errs[n] == nil {
			defer func() { err = errors.Join(err, shells[n].Close()) }()
		}
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if errors.Is(errs[n], context.Canceled) {
			return context.Canceled
		}
	}
	var inspecting sync.WaitGroup
	for n, shell := range shells {
		if shell != nil {
			inspecting.Go(func() { hosts[n], errs[n] = setup.Inspect(ctx, addresses[n].String(), shell) })
		}
	}
	if inspecting.Wait(); ctx.Err() != nil {
		return ctx.Err()
	}
	var failures []*setup.Failure
	for n, failed := range errs {
		if failed != nil {
			failures = append(failures, &setup.Failure{URL: addresses[n].String(), Cause: failed, Next: "fix the cause on the host"})
		}
	}
	if members := setup.Members(hosts); len(urls) == 0 && len(members) > 0 {
		// The context may still list hosts that were removed.
		for n, h := range hosts {
			if !slices.Contains(members, h) {
				fmt.Fprintf(f.Err, "skipping %s, which is not in the cluster; to add it, list it with the other hosts\n", addresses[n])
			}
		}
		hosts, failures = members, nil
	}
	if len(failures) > 0 {
		return f.reject(failures)
	}
	return f.apply(ctx, setup.Decide(hosts, options), saved)
}

func (f *setupFlags) askPassword(a remote.Address) (string, error) {
	in, ok := f.In.(*os.File)
	if !ok || !term.IsTerminal(int(in.Fd())) {
		return "", errors.New("standard input is not a terminal")
	}
	// In raw mode, Ctrl-C is a key. As a signal, it would neither end the read nor restore the echo.
	before, err := term.MakeRaw(int(in.Fd()))
	if err != nil {
		return "", fmt.Errorf("turn off the terminal's echo: %w", err)
	}
	fmt.Fprintf(f.Err, "sudo password on %s: ", a.Host)
	defer fmt.Fprintln(f.Err)
	password, err := readPassword(in)
	return password, errors.Join(err, term.Restore(int(in.Fd()), before))
}

// readPassword reads a line from a terminal in raw mode. Ctrl-C and Ctrl-D return context.Canceled.
func readPassword(keys io.Reader) (string, error) {
	silent := struct {
		io.Reader
		io.Writer
	}{keys, io.Discard}
	password, err := term.NewTerminal(silent, "").ReadPassword("")
	if errors.Is(err, io.EOF) {
		return "", context.Canceled
	}
	return password, err
}

func (f *setupFlags) reject(failures []*setup.Failure) error {
	for _, failure := range failures {
		fmt.Fprintf(f.Err, "%v\n  hint: %s\n", failure, failure.Hint())
	}
	return fmt.Errorf("%s failed; nothing was changed", console.Counted(len(failures), "check"))
}

func (f *setupFlags) apply(ctx context.Context, plan *setup.Plan, saved remote.Context) error {
	self, err := os.Executable()
	if err != nil {
		return fmt.Errorf("find this binary: %w", err)
	}
	files, missing := setup.Source{Self: self, Platform: f.ReadVersion().Platform, Dir: f.from}.Load(plan)
	if failures := append(missing, plan.Failures...); len(failures) > 0 {
		return f.reject(failures)
	}
	next, err := contextAfter(plan, saved)
	if err != nil {
		return err
	}
	report := setupReportOf(plan, next.Name)
	if f.dryRun {
		return f.Print(report, report.printPlan)
	}
	if len(plan.Questions) > 0 && !f.yes {
		if err := f.Confirm(strings.Join(plan.Questions, "\n")); err != nil {
			return err
		}
	}
	runner := setup.Runner{
		Plan: plan, Files: files, Timeout: f.timeout, Renew: f.renewHelpers,
		Report: func(h *setup.Host, text string) { fmt.Fprintf(f.Err, "%s: %s\n", h.Name, text) },
	}
	if err := runner.Run(ctx); err != nil {
		return err
	}
	if next, err = cli.SaveContext(ctx, f.Env, next); err != nil {
		return err
	}
	report.Cluster = next.Cluster
	warnings, err := f.visit(ctx, plan.Hosts)
	if err != nil {
		return err
	}
	report.Warnings = append(report.Warnings, warnings...)
	return f.Print(report, func(s console.Screen) { report.printResult(s, plan.First.HasProject) })
}

// visit returns warnings about what the visitors of the hosts get.
func (f *setupFlags) visit(ctx context.Context, hosts []*setup.Host) (all []string, err error) {
	for _, h := range hosts {
		address, err := remote.Parse(h.URL)
		if err != nil {
			return nil, err
		}
		warnings, err := setup.Visit(ctx, h, remote.Hostname(ctx, address, f.Environ), (&net.Dialer{}).DialContext)
		if err != nil {
			return nil, err
		}
		all = append(all, warnings...)
	}
	return all, nil
}

func (f *setupFlags) renewHelpers(ctx context.Context, h *setup.Host) (api.HelperRenewal, error) {
	dialer, err := f.Dialer(remote.Context{Hosts: []string{h.URL}})
	if err != nil {
		return api.HelperRenewal{}, err
	}
	client := api.NewClientWithDialer(h.URL, dialer)
	defer client.Close()
	return client.RenewHelpers(ctx)
}
