package commands

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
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
	"github.com/supervisord/supervisord/supervisor/state"
	"github.com/supervisord/supervisord/systemd"
)

// defaultFile is the default compose file of up.
const defaultFile = "docker-compose.prod.yml"

// Up returns the up command.
func Up(e cli.Env) *cobra.Command {
	f := &deployFlags{Watch: &progress.Watch{Env: e}}
	var restore restoreFlags
	c := &cobra.Command{
		Use:   "up",
		Short: "Deploy a compose file, start stopped services and print their URLs",
		Long: `up validates a compose file, deploys it with its variables and files like
"supervisord deploy -f", starts stopped services, waits until every service is
ready, and prints the URLs of the sites.
Without -f, it uses ` + defaultFile + ` in the current directory.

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
		Args: cli.Want(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			source, err := restore.source(cmd)
			if err != nil {
				return err
			}
			var spec *state.Spec
			request := func(ctx context.Context) (d api.Deploy, err error) {
				d, spec, err = f.upRequest(ctx)
				d.Restore = source
				return d, err
			}
			return f.withRequest(cmd.Context(), request, func(client *api.Client, d api.Deploy) error { return f.up(cmd.Context(), client, d, spec) })
		},
	}
	c.Flags().StringVarP(&f.file, "file", "f", defaultFile, fileUsage)
	f.registerOverrides(c)
	c.Flags().BoolVar(&f.build, "build", false, "build images before deploying")
	c.Flags().BoolVar(&f.noCache, "no-cache", false, "with --build, build without the cache")
	c.Flags().BoolVar(&f.noBackup, "no-backup", false, "skip the backups before the release")
	c.Flags().BoolVar(&f.dryRun, "dry-run", false, "show what the deploy would change, without secret values, and change nothing")
	f.registerAcceptErrors(c)
	f.registerProjectOptions(c)
	f.confirm.register(c)
	restore.register(c)
	f.Register(c)
	c.MarkFlagsMutuallyExclusive("dry-run", "restore-from")
	cli.GroupFlags(c, "Side project flags", "env-file", "expire", "idle", "share-secrets")
	cli.GroupFlags(c, "Restore flags", "restore-from", "signed-by", "trust")
	cli.GroupFlags(c, "Flags that override safety checks", "accept-errors", "change-storage", "no-backup", "no-version-check", "overwrite", "replace-project")
	cli.GroupFlags(c, "Output and waiting flags", "detach", "json", "timeout")
	return c
}

// upRequest returns the deploy request and the spec as parsed here. The spec is nil if the
// project may be valid only with the cluster's files and variables.
func (f *deployFlags) upRequest(ctx context.Context) (d api.Deploy, spec *state.Spec, err error) {
	if _, err := os.Stat(f.file); f.file != "-" && errors.Is(err, fs.ErrNotExist) {
		return d, nil, cli.Usage(fmt.Errorf("%s not found: specify a file with -f, or create one with supervisord new", f.file))
	}
	// The request reads standard input again.
	var read bytes.Buffer
	project, invalid := loadProject(ctx, io.TeeReader(f.In, &read), f.file, f.composeOptions())
	if f.file == "-" {
		f.In = &read
	}
	d, err = f.request(ctx)
	switch {
	case invalid == nil:
		return d, &project.Spec, err
	case err != nil || !d.Project.Incomplete:
		return d, nil, cli.Invalid(invalid)
	}
	f.invalid = invalid
	return d, nil, nil
}

func (f *deployFlags) up(ctx context.Context, client *api.Client, d api.Deploy, spec *state.Spec) error {
	err := f.ensureDaemon(ctx, client)
	if stopped, ok := errors.AsType[*noDaemonError](err); ok && stopped.installed && d.Restore != nil {
		return cli.Refused("the daemon is not running, and would start "+systemd.DefaultConfig+" without its data",
			"move the project's files to another directory, and run this command there")
	} else if err != nil {
		return err
	}
	if err := f.prepareImages(ctx, client, d.Images); err != nil {
		return err
	}
	if f.dryRun {
		return f.preview(ctx, client, d)
	}
	if err := f.deploy(ctx, client, d); err != nil {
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
			start.JSON = false
			start.Out = f.Err
		}
		if err := start.Operate(ctx, client, api.Start, stopped); err != nil {
			return err
		}
	}
	if err := f.AwaitPreview(ctx, client); err != nil {
		return err
	}
	if f.JSON || f.Detach || spec == nil {
		return nil
	}
	if client.Project() != "" {
		status, err := client.Status(ctx)
		if err != nil {
			return err
		}
		if p := status.Project; p != nil {
			spec.Nginx.Listen = p.Listen
			spec.Nginx.ListenTLS = p.ListenTLS
		}
		f.Screen().Printf("project %s%s\n", projectLine(status.Spec), projectSettings(status.Project, status.At))
	}
	sites := sitesOf(*spec, f.To.Hostname())
	if len(sites) == 0 {
		f.Screen().Printf("no service has a site; add x-ingress to publish one\n")
		return nil
	}
	f.Screen().Table(append([][]console.Cell{console.Cells("SERVICE", "ADDRESS")}, sites...))
	return f.ReportCertificates(ctx, client, *spec)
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
		return startHint(true)
	}
	return "to prepare a server, run supervisord setup ssh://USER@HOST; for a server that is prepared, add --url ssh://USER@HOST; " +
		"to make this machine a host, " + startHint(false)
}

// startHint returns the advice for a host whose daemon is not running.
func startHint(installed bool) string {
	if installed {
		return "run sudo systemctl start supervisord; if the daemon stops again, journalctl -u supervisord shows why"
	}
	return "run sudo supervisord install && sudo systemctl start supervisord"
}

// installed reports whether this host has the systemd unit.
func installed() bool {
	return slices.ContainsFunc([]string{"/etc/systemd/system/supervisord.service", "/lib/systemd/system/supervisord.service"}, func(path string) bool {
		_, err := os.Stat(path)
		return err == nil
	})
}
