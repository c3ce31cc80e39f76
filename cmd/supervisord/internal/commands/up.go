package commands

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/supervisord/supervisord/cmd/supervisord/internal/cli"
	"github.com/supervisord/supervisord/cmd/supervisord/internal/console"
	"github.com/supervisord/supervisord/cmd/supervisord/internal/progress"
	"github.com/supervisord/supervisord/supervisor/api"
	"github.com/supervisord/supervisord/supervisor/compose"
	"github.com/supervisord/supervisord/supervisor/state"
)

// defaultFile is the default compose file of up.
const defaultFile = "docker-compose.prod.yml"

// Up returns the up command.
func Up(e cli.Env) *cobra.Command {
	f := &deployFlags{Watch: &progress.Watch{Env: e}}
	c := &cobra.Command{
		Use:   "up",
		Short: "Deploy a compose file, start stopped services and print their URLs",
		Long: `up validates a compose file, deploys it like "supervisord deploy", starts stopped
services, waits until every service is ready, and prints the URLs of the sites.
Without -f, it uses ` + defaultFile + ` in the current directory.

If supervisord is installed on this host but has no compose file yet, up starts the
daemon with this file. Otherwise the daemon must already be running.`,
		Example: `  supervisord up
  supervisord up -f docker-compose.prod.yml --build`,
		Args: cli.Want(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			project, err := compose.Load(cmd.Context(), f.file, compose.Options{Environ: e.Environ})
			if errors.Is(err, fs.ErrNotExist) {
				return cli.Usage(fmt.Errorf("%s not found: specify a file with -f, or create one with supervisord new", f.file))
			}
			if err != nil {
				return cli.Invalid(err)
			}
			return f.withCluster(cmd.Context(), project.Spec.Source, func(client *api.Client) error { return f.up(cmd.Context(), client, project.Spec) })
		},
	}
	c.Flags().StringVarP(&f.file, "file", "f", defaultFile, "the compose file")
	c.Flags().BoolVar(&f.build, "build", false, "build images before deploying")
	c.Flags().BoolVar(&f.noCache, "no-cache", false, "with --build, build without the cache")
	c.Flags().BoolVar(&f.noBackup, "no-backup", false, "skip the backups required by x-backup.before_deploy")
	f.confirm.register(c)
	f.Register(c)
	return c
}

func (f *deployFlags) up(ctx context.Context, client *api.Client, spec state.Spec) error {
	_, err := client.Liveness(ctx)
	away := errors.Is(err, api.ErrUnreachable)
	first := away && !f.build && f.isFirstStart()
	if err != nil && f.To.Remote() {
		return err
	}
	if away && !first {
		return &noDaemonError{err, installed()}
	}
	d, err := f.request()
	if err != nil {
		return err
	}
	if err := f.prepareImages(ctx, client, d.Images); err != nil {
		return err
	}
	if first {
		err = f.begin(ctx, client, d.Text)
	} else {
		err = f.deploy(ctx, client, d)
	}
	if err != nil {
		return err
	}
	stopped, err := stoppedOf(ctx, client)
	if err != nil {
		return err
	}
	if len(stopped) > 0 {
		start := *f.Watch
		if f.JSON {
			// The JSON output is the release, so print this progress to stderr.
			start.JSON, start.Out = false, f.Err
		}
		if err := start.Operate(ctx, client, api.Start, stopped); err != nil {
			return err
		}
	}
	if f.JSON || f.Detach {
		return nil
	}
	sites := sitesOf(spec)
	if len(sites) == 0 {
		f.Screen().Printf("no service has a site; add x-ingress to publish one\n")
		return nil
	}
	f.Screen().Table(append([][]console.Cell{console.Cells("SERVICE", "ADDRESS")}, sites...))
	return nil
}

// stoppedOf returns the services that an operator has stopped.
func stoppedOf(ctx context.Context, client *api.Client) (names []string, err error) {
	all, err := client.Services(ctx)
	for _, s := range all.Services {
		if s.Stopped != nil {
			names = append(names, s.Name)
		}
	}
	return names, err
}

// sitesOf returns table rows with the URLs of a spec's sites.
func sitesOf(spec state.Spec) (rows [][]console.Cell) {
	for _, name := range slices.Sorted(maps.Keys(spec.Services)) {
		in := spec.Services[name].Ingress
		if in == nil {
			continue
		}
		scheme, usual, listen := "http", "80", spec.Nginx.Listen
		if in.TLS != "" {
			scheme, usual, listen = "https", "443", spec.Nginx.ListenTLS
		}
		port := ""
		if len(listen) > 0 {
			at := strings.Fields(listen[0])[0]
			if at = at[strings.LastIndexByte(at, ':')+1:]; at != usual {
				port = ":" + at
			}
		}
		for _, host := range in.Hosts {
			if host == "_" {
				host = "localhost"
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
		return "the daemon is installed but not responding: run sudo systemctl start supervisord, and check journalctl -u supervisord to see why it stopped"
	}
	return "supervisord runs as a systemd service: run sudo supervisord install --now, then repeat this command"
}

// installed reports whether this host has the systemd unit.
func installed() bool {
	return slices.ContainsFunc([]string{"/etc/systemd/system/supervisord.service", "/lib/systemd/system/supervisord.service"}, func(path string) bool {
		_, err := os.Stat(path)
		return err == nil
	})
}
