package deploy

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/supervisord/supervisord/cmd/supervisord/internal/cli"
	"github.com/supervisord/supervisord/cmd/supervisord/internal/console"
	"github.com/supervisord/supervisord/cmd/supervisord/internal/progress"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/supervisor/api"
	"github.com/supervisord/supervisord/systemd"
)

// Up returns the up command.
func Up(e cli.Env) *cobra.Command {
	f := &deployFlags{Watch: &progress.Watch{Env: e}, up: true}
	c := &cobra.Command{
		Use:   "up",
		Short: "Deploy a compose file, undo a down and print the URLs",
		Long: `up is "supervisord deploy -f ` + cli.DefaultFile + `", with the same flags, and also
starts the services that "supervisord down" has stopped. A service that was stopped
by name stays stopped. The exit code is 0 once every other service is ready, and its
site serves pages and has its certificates.

If supervisord is installed on this host but has no compose file yet, up starts the
daemon first. Otherwise the daemon must already be running.

With --project, up creates or updates a side project, which has its own revisions,
variables, networks and volumes. A name that matches x-supervisor.previews is a
preview, which reads .env.NAME or .env.preview in place of .env. A password or key
of the main project is rejected, so give any other side project its own with
--env-file FILE, or confirm with --share-secrets.

With --restore-from, up rebuilds a lost cluster on new hosts. It restores every
service that has x-backup from its newest data, and only then starts any service.
LOCATION is a backup target, or TARGET/CLUSTER if several clusters wrote there.`,
		Example: `  supervisord up
  supervisord up -f docker-compose.prod.yml --build
  supervisord up --project staging --env-file .env.staging
  supervisord up --project pr-12 --build
  supervisord up --restore-from s3://bucket/prod --signed-by KEY`,
	}
	return f.register(c, cli.DefaultFile)
}

// undoDown starts the services that a down has stopped if the command is up, and names those that stay stopped.
func (f *deployFlags) undoDown(ctx context.Context, client *api.Client) error {
	all, err := client.Services(ctx)
	if err != nil {
		return err
	}
	rests, stateful := map[string]*state.Rest{}, map[string]bool{}
	for _, s := range all.Services {
		rests[s.Name], stateful[s.Name] = s.Stopped, s.Stateful
	}
	down := state.DownOf(rests)
	for _, s := range all.Services {
		if s.Stopped != nil && !slices.Contains(down, s.Name) {
			note := fmt.Sprintf("%[1]s stays stopped, because %[2]s has stopped it; to start it, run supervisord start %[1]s", s.Name, s.Stopped.By)
			fmt.Fprintln(f.Err, f.ScopeHints(console.Printable(note)))
		}
	}
	if len(down) == 0 {
		return nil
	}
	if !f.up {
		fmt.Fprintln(f.Err, f.ScopeHints("the project stays down; to start it, run supervisord up"))
		return nil
	}
	// AwaitProject waits for the services, and gives up on one that cannot start.
	for _, name := range state.StartOrder(down, func(name string) bool { return stateful[name] }) {
		if _, err := api.Operate(ctx, client, api.Start, name, f.User()); err != nil {
			return fmt.Errorf("start %s: %w", name, err)
		}
	}
	fmt.Fprintf(f.Err, "starting %s\n", strings.Join(down, ", "))
	return nil
}

// printSites prints the URLs of a spec's sites.
func (f *deployFlags) printSites(ctx context.Context, client *api.Client, spec state.Spec) error {
	if client.Project() != "" {
		status, err := client.Status(ctx)
		if err != nil {
			return err
		}
		if p := status.Project; p != nil {
			spec.Nginx.Listen = p.Listen
			spec.Nginx.ListenTLS = p.ListenTLS
		}
		f.Screen().Printf("project %s%s\n", cli.ProjectLine(status.Spec), cli.ProjectSettings(status.Project, status.At))
	}
	if sites := sitesOf(spec, f.To.Hostname()); len(sites) > 0 {
		f.Screen().Table(append([][]console.Cell{console.Cells("SERVICE", "ADDRESS")}, sites...))
	} else {
		f.Screen().Printf("no service has a site; add x-ingress to publish one\n")
	}
	return nil
}

// portOf returns ":PORT" for the first listen address, or "" if it has the usual port.
func portOf(listen []string, usual string) string {
	if len(listen) == 0 {
		return ""
	}
	at := strings.Fields(listen[0])[0]
	if at = at[strings.LastIndexByte(at, ':')+1:]; at != usual {
		return ":" + at
	}
	return ""
}

// sitesOf returns table rows with the URLs of a spec's sites. A site for any hostname gets
// the given one.
func sitesOf(spec state.Spec, hostname string) (rows [][]console.Cell) {
	if strings.Contains(hostname, ":") {
		hostname = "[" + hostname + "]"
	}
	secure := map[string]bool{}
	for h := range spec.SecureHosts() {
		secure[h.Name] = secure[h.Name] || h.Service != ""
	}
	for _, name := range slices.Sorted(maps.Keys(spec.Services)) {
		in := spec.Services[name].Ingress
		if in == nil {
			continue
		}
		for _, host := range in.Hosts {
			// The services that share a hostname share its TLS.
			scheme, port := "http", portOf(spec.Nginx.Listen, "80")
			if secure[strings.ToLower(host)] {
				scheme, port = "https", portOf(spec.Nginx.ListenTLS, "443")
			}
			if host == "_" {
				host = hostname
			}
			rows = append(rows, console.Cells(name, scheme+"://"+host+port+pathOf(in.Paths)))
		}
	}
	return rows
}

// pathOf returns a site's first path prefix, or "/" if it serves the entire
// hostname.
func pathOf(paths []string) string {
	if len(paths) == 0 {
		return "/"
	}
	return paths[0]
}

// noDaemonError is a connection error with a hint on how to start the daemon.
type noDaemonError struct {
	error
	installed bool
}

func (e *noDaemonError) Unwrap() error { return e.error }

// Hint returns the hint that cli.Report prints.
func (e *noDaemonError) Hint() string {
	if e.installed {
		return cli.StartHint(true)
	}
	return "to prepare a server, run supervisord setup ssh://USER@HOST; for a server that is prepared, add --url ssh://USER@HOST; " +
		"to make this machine a host, " + cli.StartHint(false)
}

// firstStartTimeout is the timeout for a daemon's first start.
const firstStartTimeout = time.Minute

// isFirstStart reports whether the service is installed on this host but has no
// compose file yet, in which case a deploy must start it.
func (f *deployFlags) isFirstStart() bool {
	_, err := os.Stat(systemd.DefaultConfig)
	return f.To.Local() && os.Geteuid() == 0 && cli.Installed() && errors.Is(err, fs.ErrNotExist)
}

// ensureDaemon returns an error unless the daemon responds. It starts a daemon that has
// never had a compose file.
func (f *deployFlags) ensureDaemon(ctx context.Context, client *api.Client, d api.Deploy) error {
	_, err := client.Liveness(ctx)
	switch {
	case err != nil && f.To.Remote():
		return err
	case !errors.Is(err, api.ErrUnreachable):
		return nil
	case f.isFirstStart() && d.Text != "" && !f.dryRun && !f.rehearse:
		return f.begin(ctx, client)
	case f.invalid != nil:
		return cli.Invalid(f.invalid)
	case cli.Installed() && d.Restore != nil:
		return cli.Refused("the daemon is not running, and would start "+systemd.DefaultConfig+" without its data",
			"move the project's files to another directory, and run this command there")
	}
	return &noDaemonError{err, cli.Installed()}
}

// begin starts the daemon and waits until it responds.
func (f *deployFlags) begin(ctx context.Context, client *api.Client) error {
	fmt.Fprintln(f.Err, "starting the daemon")
	if out, err := exec.CommandContext(ctx, "systemctl", "start", "supervisord").CombinedOutput(); err != nil {
		return fmt.Errorf("start the daemon: %w: %s", err, strings.TrimSpace(string(out)))
	}
	ctx, cancel := context.WithTimeout(ctx, firstStartTimeout)
	defer cancel()
	for {
		_, err := client.Liveness(ctx)
		if err == nil {
			return nil
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("the daemon does not respond after %s (for details: journalctl -u supervisord): %w", firstStartTimeout, err)
		case <-time.After(100 * time.Millisecond):
		}
	}
}
