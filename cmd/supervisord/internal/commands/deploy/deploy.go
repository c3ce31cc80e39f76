package deploy

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"net/http"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/supervisord/supervisord/cmd/supervisord/internal/cli"
	"github.com/supervisord/supervisord/cmd/supervisord/internal/console"
	"github.com/supervisord/supervisord/cmd/supervisord/internal/progress"
	"github.com/supervisord/supervisord/internal/project/compose"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/supervisor/api"
)

const deployHelp = `deploy activates a compose file with its variables and files (-f), or the active
file with different images (--image). It first checks the file, the images and the
cluster's capacity. Without -f, --image or --pull, it uses docker-compose.prod.yml.

The exit code is 0 once every service is ready, and its site serves pages and has
its certificates. With only --image, other services do not count. A service that
is stopped stays stopped.

By default, a new instance starts before the old one stops. Autoscaled instance
counts are preserved. If new instances fail, or clients get significantly worse
responses, the cluster rolls back to the last healthy revision and the exit code
is 1. After --canary, run "supervisord promote" or "supervisord abort".

--build builds the images of all services with a build key on this machine. With
--url or --context, it also uploads the layers that the host lacks.

See docs/deploy/releases.md for rollouts, paused releases, canaries and images,
docs/data/migrations.md for --rehearse, and docs/deploy/compose.md for variables
and files.`

// deployFlags are the flags of deploy and up.
type deployFlags struct {
	*progress.Watch
	file, canary             string
	images, overrides        []string
	overwrite                []string
	build, noCache, noBackup bool
	only, pull, resume       bool
	upload, dryRun, rehearse bool
	confirm                  cli.ConfirmFlags
	expire, idle             optionalDuration
	envFile                  string
	shareSecrets             bool
	acceptErrors             bool
	restore                  cli.RestoreFlags
	// up is set for that command.
	up bool
	// kind is what the cluster knows about the side project.
	kind api.ProjectKind
	// invalid holds the problems of the local files, if the cluster's files may solve them.
	invalid error
	// local holds the project's warnings with this machine's paths.
	local []compose.Warning
	// keepDotEnv is as in compose.Options.
	keepDotEnv bool
}

// Deploy returns the deploy command.
func Deploy(e cli.Env) *cobra.Command {
	f := &deployFlags{Watch: &progress.Watch{Env: e}}
	c := &cobra.Command{
		Use:   "deploy",
		Short: "Deploy a compose file or new images and wait for the result",
		Long:  deployHelp,
		Example: `  supervisord deploy --image backend=acme/backend:1.5
  supervisord deploy -f docker-compose.prod.yml
  supervisord deploy -f docker-compose.prod.yml --build
  supervisord deploy --image backend=acme/backend:1.5 --canary 10%
  supervisord deploy --image backend=acme/backend:1.5 --rehearse`,
	}
	return f.register(c, "")
}

// register completes the deploy or up command. file is the default of --file.
func (f *deployFlags) register(c *cobra.Command, file string) *cobra.Command {
	c.Args = cli.Want()
	c.RunE = func(cmd *cobra.Command, _ []string) error { return f.run(cmd) }
	c.Flags().StringVarP(&f.file, "file", "f", file, cli.FileUsage)
	f.registerOverrides(c)
	c.Flags().StringArrayVar(&f.images, "image", nil, "set a service's image, as SERVICE=IMAGE; can be repeated")
	c.Flags().BoolVar(&f.only, "only", false, "with --image, do not change other services that share the image")
	c.Flags().BoolVar(&f.pull, "pull", false, "pull image tags again, even if this host has them")
	c.Flags().BoolVar(&f.build, "build", false, "build images before deploying")
	c.Flags().BoolVar(&f.upload, "upload", false, "with --image, send the images from this machine's Docker instead of pulling them")
	c.Flags().BoolVar(&f.dryRun, "dry-run", false, "show what would change, without secret values, and change nothing")
	c.Flags().BoolVar(&f.rehearse, "rehearse", false, "run the migrations on a copy of the newest PostgreSQL backup, and change nothing")
	c.Flags().BoolVar(&f.noBackup, "no-backup", false, "skip the backups before the release")
	c.Flags().BoolVar(&f.acceptErrors, "accept-errors", false, "do not fail this release because clients get errors or slow responses")
	c.Flags().BoolVar(&f.resume, "resume", false, "continue the paused release")
	c.Flags().BoolVar(&f.noCache, "no-cache", false, "with --build, build without the cache")
	c.Flags().StringVar(&f.canary, "canary", "", "deploy as a canary that receives this percentage of requests, such as 10%")
	f.registerProjectOptions(c)
	f.confirm.Register(c)
	f.restore.Register(c)
	f.Register(c)
	for _, other := range []string{"dry-run", "rehearse", "resume", "canary"} {
		c.MarkFlagsMutuallyExclusive(other, "restore-from")
	}
	cli.GroupFlags(c, "Image flags", "image", "only", "pull", "build", "no-cache", "upload")
	cli.GroupFlags(c, "Side project flags", "env-file", "expire", "idle", "share-secrets")
	cli.GroupFlags(c, "Restore flags", "restore-from", "signed-by", "trust")
	cli.GroupFlags(c, "Flags that override safety checks", "accept-errors", "change-storage", "no-backup", "no-version-check", "overwrite", "replace-project")
	cli.GroupFlags(c, "Output and waiting flags", "detach", "json", "timeout")
	return c
}

// run deploys, rehearses or previews.
func (f *deployFlags) run(cmd *cobra.Command) error {
	ctx, hasFile := cmd.Context(), cmd.Flags().Changed("file")
	source, err := f.restore.Source(cmd)
	if err = cmp.Or(err, f.checkRehearsal()); err != nil {
		return err
	}
	if f.resume {
		return f.resumeRelease(ctx, hasFile)
	}
	needsFile := f.build || len(f.overrides) > 0 || f.envFile != "" || (len(f.images) == 0 && !f.pull)
	if needsFile && !hasFile && cli.Exists(cli.DefaultFile) {
		f.file = cli.DefaultFile
	}
	var spec *state.Spec
	request := func(ctx context.Context) (d api.Deploy, err error) {
		d, spec, err = f.checkedRequest(ctx)
		d.Restore = source
		return d, err
	}
	return f.withRequest(ctx, request, func(client *api.Client, d api.Deploy) error {
		if err := f.ensureDaemon(ctx, client, d); err != nil {
			return err
		}
		if err := f.prepareImages(ctx, client, d.Images); err != nil {
			return err
		}
		switch {
		case f.rehearse:
			return f.rehearseMigrations(ctx, client, d, cmd.Flags().Changed("timeout"))
		case f.dryRun:
			return f.preview(ctx, client, d)
		}
		return f.deploy(ctx, client, d, spec)
	})
}

// checkedRequest returns the deploy request and the spec as parsed here. The spec is nil without a file, or if
// the project may be valid only with the cluster's files and variables, or with the given images.
func (f *deployFlags) checkedRequest(ctx context.Context) (d api.Deploy, spec *state.Spec, err error) {
	if f.file == "" {
		d, err = f.request(ctx)
		return d, nil, err
	}
	if _, err := os.Stat(f.file); f.file != "-" && errors.Is(err, fs.ErrNotExist) {
		return d, nil, cli.Usage(fmt.Errorf("%s not found: specify a file with -f, or create one with supervisord new", f.file))
	}
	// The request reads standard input again.
	var read bytes.Buffer
	project, invalid := cli.LoadProject(ctx, io.TeeReader(f.In, &read), f.file, f.composeOptions())
	if f.file == "-" {
		f.In = &read
	}
	d, err = f.request(ctx)
	switch {
	case invalid == nil:
		return d, &project.Spec, err
	case err != nil:
		return d, nil, cli.Invalid(invalid)
	case d.Project.Incomplete:
		f.invalid = invalid
	case len(d.Images) == 0:
		return d, nil, cli.Invalid(invalid)
	}
	return d, nil, nil
}

// request builds the deploy request from the flags.
func (f *deployFlags) request(ctx context.Context) (d api.Deploy, err error) {
	d = api.Deploy{By: "a deploy by " + f.User(), NoBackup: f.noBackup, AcceptErrors: f.acceptErrors, Only: f.only, Pull: f.pull}
	d.Confirm = f.confirm.Confirmed()
	d.NoVersionCheck = f.confirm.NoVersionCheck
	if d.Text, err = composeText(f.In, f.file); err != nil {
		return d, cli.Usage(err)
	}
	if d.Images, err = cli.Pairs("--image", "SERVICE=IMAGE", f.images); err != nil {
		return d, err
	}
	for service, image := range maps.Clone(d.Images) {
		delete(d.Images, service)
		d.Images[f.Qualify(service)] = image
	}
	if d.Canary, err = parseShare(f.canary); err != nil {
		return d, err
	}
	if f.build && (f.file == "" || f.file == "-") {
		return d, cli.Usage(errors.New("--build requires -f FILE with the build keys of the images to build"))
	}
	if f.noCache && !f.build {
		fmt.Fprintln(f.Err, "warning: --no-cache has no effect without --build")
	}
	if f.upload && len(d.Images) == 0 {
		return d, cli.Usage(errors.New("--upload requires --image"))
	}
	if d.Only && len(d.Images) == 0 && !f.build {
		return d, cli.Usage(errors.New("--only requires --image or --build"))
	}
	if d.Text == "" && len(d.Images) == 0 && !d.Pull {
		return d, cli.Usage(errors.New("specify a file (-f) or an image (--image)"))
	}
	d.Project, err = f.collect(ctx, d.Text)
	return d, err
}

// deploy sends a request, and waits until the project does what it asks for. spec is as from checkedRequest.
func (f *deployFlags) deploy(ctx context.Context, client *api.Client, d api.Deploy, spec *state.Spec) error {
	begun, err := progress.WithPulls(ctx, f.Watch, client, func() (api.Deployed, error) { return f.send(ctx, client, d) })
	f.citeLocalFiles(begun.Warnings)
	printInputChanges(f.Env, "changed", begun)
	if err != nil {
		return err
	}
	if begun.Canary != nil {
		return f.Canary(ctx, client, begun)
	}
	if err := f.followRelease(ctx, client, begun); err != nil {
		return err
	}
	if err := f.undoDown(ctx, client); err != nil || f.Detach {
		return err
	}
	sent := func(service string) bool {
		return len(d.Images) == 0 || d.Text != "" || d.Images[service] != "" || (!begun.Unchanged && slices.Contains(begun.Release.Services, service))
	}
	if err := f.AwaitProject(ctx, client, sent, f.acceptErrors); err != nil || f.JSON || spec == nil || !f.up {
		return err
	}
	return f.printSites(ctx, client, *spec)
}

func (f *deployFlags) followRelease(ctx context.Context, client *api.Client, begun api.Deployed) error {
	// An unchanged revision may not be serving yet.
	isOpen := begun.Release.State == state.ReleaseRolling || begun.Release.State == state.ReleasePaused
	switch {
	case isOpen || !begun.Unchanged:
		return f.Release(ctx, client, begun)
	case f.JSON:
		return console.JSON(f.Out, begun.Release)
	}
	f.Screen().Printf("nothing to deploy: revision %d is up to date\n", begun.Release.Revision)
	return nil
}

// resumeRelease deploys the active revision again, if its release is paused.
func (f *deployFlags) resumeRelease(ctx context.Context, hasFile bool) error {
	changes := hasFile || f.envFile != "" || f.canary != "" ||
		len(f.images)+len(f.overrides)+len(f.overwrite) > 0 || f.confirm.Confirmed() != nil
	if changes || f.build || f.pull || f.upload || f.only || f.dryRun {
		return cli.Usage(errors.New("--resume continues the active revision unchanged, and cannot be combined with a file, images or --dry-run"))
	}
	return f.withCluster(ctx, "", func(client *api.Client) error {
		all, err := client.Releases(ctx)
		if err != nil {
			return err
		}
		if !slices.ContainsFunc(all.Releases, func(r api.Release) bool { return r.InForce && r.State == state.ReleasePaused }) {
			return &api.Error{Status: http.StatusConflict, Message: "no release is paused", Hint: "run supervisord revisions to list the releases"}
		}
		return f.deploy(ctx, client, api.Deploy{By: "a deploy by " + f.User(), NoBackup: f.noBackup, AcceptErrors: f.acceptErrors}, nil)
	})
}

// buildImages builds the file's images and adds them to images, without
// overriding those given explicitly.
func (f *deployFlags) buildImages(ctx context.Context, images map[string]string, docker, platform string) error {
	built, err := buildAll(ctx, buildOptions{
		File: f.file, Options: f.composeOptions(), NoCache: f.noCache, Docker: docker, Platform: platform, Rehearsal: f.rehearse,
		Warn: func(w compose.Warning) { fmt.Fprintln(f.Err, "warning:", console.Printable(w.String())) },
		Tell: func(service, text string) {
			if text = strings.TrimSpace(text); text != "" {
				fmt.Fprintf(f.Err, "%s | %s\n", service, console.Printable(text))
			}
		},
	})
	if err != nil {
		return err
	}
	for service, image := range built {
		service = f.Qualify(service)
		if _, given := images[service]; !given {
			images[service] = image
		}
	}
	return nil
}

// composeText reads a file, or standard input for "-".
func composeText(stdin io.Reader, file string) (string, error) {
	var data []byte
	var err error
	switch file {
	case "":
		return "", nil
	case "-":
		data, err = compose.Read(cli.StdinName, stdin)
	default:
		data, err = compose.ReadFile(file)
	}
	if err == nil && strings.TrimSpace(string(data)) == "" {
		err = fmt.Errorf("%s is empty", file)
	}
	return string(data), err
}
