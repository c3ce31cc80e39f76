package commands

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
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

const deployHelp = `deploy activates a compose file with its variables and files (-f), or the active
file with different images (--image), and waits until every service is ready. It
first checks the file, the images and the cluster's capacity. Without -f,
--image or --pull, it uses docker-compose.prod.yml.

By default, a new instance starts before the old one stops. Autoscaled instance
counts are preserved. If new instances fail, or clients get significantly worse
responses, the cluster rolls back to the last healthy revision and the exit code
is 1. After --canary, run "supervisord promote" or "supervisord abort".

--build builds the images of all services with a build key on this machine. With
--url or --context, it also uploads the layers that the host lacks.

See docs/deploys.md for rollouts, paused releases, canaries and images,
docs/migrations.md for --rehearse, and docs/compose.md for variables and files.`

// deployFlags are the flags of deploy.
type deployFlags struct {
	*progress.Watch
	file, canary             string
	images, overrides        []string
	overwrite                []string
	build, noCache, noBackup bool
	only, pull, resume       bool
	upload, dryRun, rehearse bool
	confirm                  confirmFlags
	expire, idle             optionalDuration
	envFile                  string
	shareSecrets             bool
	acceptErrors             bool
	// kind is what the cluster knows about the side project.
	kind api.ProjectKind
	// invalid holds the problems that up found, if the cluster's files may solve them.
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
		Args: cli.Want(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := f.checkRehearsal(); err != nil {
				return err
			}
			if f.resume {
				return f.resumeRelease(cmd.Context())
			}
			needsFile := f.build || len(f.overrides) > 0 || f.envFile != "" || (len(f.images) == 0 && !f.pull)
			if needsFile && !cmd.Flags().Changed("file") && exists(defaultFile) {
				f.file = defaultFile
			}
			return f.withRequest(cmd.Context(), f.request, func(client *api.Client, d api.Deploy) error {
				if err := f.prepareImages(cmd.Context(), client, d.Images); err != nil {
					return err
				}
				if f.rehearse {
					return f.rehearseMigrations(cmd.Context(), client, d, cmd.Flags().Changed("timeout"))
				}
				if f.dryRun {
					return f.preview(cmd.Context(), client, d)
				}
				return f.deploy(cmd.Context(), client, d)
			})
		},
	}
	c.Flags().StringVarP(&f.file, "file", "f", "", fileUsage)
	f.registerOverrides(c)
	c.Flags().StringArrayVar(&f.images, "image", nil, "set a service's image, as SERVICE=IMAGE; can be repeated")
	c.Flags().BoolVar(&f.only, "only", false, "with --image, do not change other services that share the image")
	c.Flags().BoolVar(&f.pull, "pull", false, "pull image tags again, even if this host has them")
	c.Flags().BoolVar(&f.build, "build", false, "build images before deploying")
	c.Flags().BoolVar(&f.upload, "upload", false, "with --image, send the images from this machine's Docker instead of pulling them")
	c.Flags().BoolVar(&f.dryRun, "dry-run", false, "show what would change, without secret values, and change nothing")
	c.Flags().BoolVar(&f.rehearse, "rehearse", false, "run the migrations on a copy of the newest PostgreSQL backup, and change nothing")
	c.Flags().BoolVar(&f.noBackup, "no-backup", false, "skip the backups before the release")
	f.registerAcceptErrors(c)
	c.Flags().BoolVar(&f.resume, "resume", false, "continue the paused release")
	c.Flags().BoolVar(&f.noCache, "no-cache", false, "with --build, build without the cache")
	c.Flags().StringVar(&f.canary, "canary", "", "deploy as a canary that receives this percentage of requests, such as 10%")
	f.registerProjectOptions(c)
	f.confirm.register(c)
	f.Register(c)
	cli.GroupFlags(c, "Image flags", "image", "only", "pull", "build", "no-cache", "upload")
	cli.GroupFlags(c, "Side project flags", "env-file", "expire", "idle", "share-secrets")
	cli.GroupFlags(c, "Flags that override safety checks", "accept-errors", "change-storage", "no-backup", "no-version-check", "overwrite", "replace-project")
	cli.GroupFlags(c, "Output and waiting flags", "detach", "json", "timeout")
	return c
}

func (f *deployFlags) registerAcceptErrors(c *cobra.Command) {
	c.Flags().BoolVar(&f.acceptErrors, "accept-errors", false, "do not fail this release because clients get errors or slow responses")
}

// request builds the deploy request from the flags.
func (f *deployFlags) request(ctx context.Context) (d api.Deploy, err error) {
	d = api.Deploy{By: "a deploy by " + f.User(), NoBackup: f.noBackup, AcceptErrors: f.acceptErrors, Only: f.only, Pull: f.pull}
	d.Confirm = f.confirm.confirmed()
	d.NoVersionCheck = f.confirm.noVersionCheck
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

func (f *deployFlags) deploy(ctx context.Context, client *api.Client, d api.Deploy) error {
	begun, err := progress.WithPulls(ctx, f.Watch, client, func() (api.Deployed, error) { return f.send(ctx, client, d) })
	f.citeLocalFiles(begun.Warnings)
	printInputChanges(f.Env, "changed", begun)
	switch {
	case err != nil:
		return err
	case begun.Canary != nil:
		return f.Canary(ctx, client, begun)
	case begun.Release.State == state.ReleaseRolling, begun.Release.State == state.ReleasePaused:
		// The revision is active but not serving yet, so follow it to report
		// the outcome.
		return f.Release(ctx, client, begun)
	case begun.Unchanged && f.JSON:
		return console.JSON(f.Out, begun.Release)
	case begun.Unchanged:
		f.Screen().Printf("nothing to deploy: revision %d is up to date\n", begun.Release.Revision)
		return nil
	}
	return f.Release(ctx, client, begun)
}

// resumeRelease deploys the active revision again, if its release is paused.
func (f *deployFlags) resumeRelease(ctx context.Context) error {
	changes := f.file != "" || f.envFile != "" || f.canary != "" ||
		len(f.images)+len(f.overrides)+len(f.overwrite) > 0 || f.confirm.confirmed() != nil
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
		return f.deploy(ctx, client, api.Deploy{By: "a deploy by " + f.User(), NoBackup: f.noBackup, AcceptErrors: f.acceptErrors})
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
		data, err = compose.Read(stdinName, stdin)
	default:
		data, err = compose.ReadFile(file)
	}
	if err == nil && strings.TrimSpace(string(data)) == "" {
		err = fmt.Errorf("%s is empty", file)
	}
	return string(data), err
}
