package deploy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/supervisord/supervisord/cmd/supervisord/internal/cli"
	"github.com/supervisord/supervisord/internal/project/compose"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/supervisor/api"
	"github.com/supervisord/supervisord/systemd"
)

// registerProjectOptions adds the flags that apply only to side projects.
func (f *deployFlags) registerProjectOptions(c *cobra.Command) {
	c.Flags().Var(&f.expire, "expire", "with --project, remove the project and its data this long after its last deploy, such as 3d")
	c.Flags().Var(&f.idle, "idle", "with --project, put the project to sleep after this long without requests, or 0 for never")
	c.Flags().StringVar(&f.envFile, "env-file", "", envFileUsage)
	c.Flags().BoolVar(&f.shareSecrets, "share-secrets", false, "with --project, allow passwords and keys that the main project also has")
	c.PreRunE = func(cmd *cobra.Command, _ []string) (err error) {
		side := f.To.Project() != ""
		if !side && f.projectOptions() != (state.ProjectOptions{}) {
			return cli.Usage(errors.New("--expire and --idle require --project"))
		}
		if !side && (f.envFile != "" || f.shareSecrets) {
			return cli.Usage(errors.New("--env-file and --share-secrets require --project"))
		}
		if f.expire.value != nil && *f.expire.value == 0 {
			return cli.Usage(errors.New("--expire must be positive; omit it for a permanent project"))
		}
		for _, name := range []string{"canary", "restore-from", "replace-project"} {
			if side && cmd.Flags().Changed(name) {
				return cli.Usage(fmt.Errorf("--%s applies only to the main project, and cannot be combined with --project", name))
			}
		}
		f.envFile, err = findEnvFile(f.envFile)
		return err
	}
}

const envFileUsage = "with --project, read `FILE` in place of .env"

// findEnvFile returns the absolute path of --env-file, if it is set. Unlike .env, the file must exist.
func findEnvFile(name string) (path string, err error) {
	if name == "" {
		return "", nil
	}
	if info, err := os.Stat(name); err == nil && !info.Mode().IsRegular() {
		// The file is read several times, which a pipe does not allow.
		return "", cli.Usage(fmt.Errorf("--env-file: %s must be a regular file", name))
	}
	if _, err = compose.ReadFile(name); err == nil {
		path, err = filepath.Abs(name)
	}
	if err != nil {
		return "", cli.Usage(fmt.Errorf("--env-file: %w", err))
	}
	return path, nil
}

func (f *deployFlags) projectOptions() state.ProjectOptions {
	return state.ProjectOptions{Expire: f.expire.value, Idle: f.idle.value}
}

func (f *deployFlags) composeOptions() compose.Options {
	o := cli.ComposeOptions(f.Env, f.overrides)
	o.Side.Preview = f.kind.Preview || f.expire.value != nil
	o.DotEnv = f.envFile
	o.KeepDotEnv = f.keepDotEnv
	if f.kind.Domain != "" {
		o.Side.Declared = &state.Previews{Domain: f.kind.Domain, Allow: f.kind.Allow}
	}
	return o
}

// withRequest builds a deploy's request, and calls do with a client for its cluster. A side project first
// asks the cluster whether it is a preview, because that decides which files are read.
func (f *deployFlags) withRequest(
	ctx context.Context, request func(context.Context) (api.Deploy, error), do func(*api.Client, api.Deploy) error,
) error {
	text, err := f.peekSideFile()
	if err != nil {
		return err
	}
	if text == "" {
		d, err := request(ctx)
		if err != nil {
			return err
		}
		return f.withCluster(ctx, d.Text, func(client *api.Client) error { return do(client, d) })
	}
	return f.withCluster(ctx, text, func(client *api.Client) (unanswered error) {
		if f.kind, unanswered = client.ProjectKind(ctx, f.To.Project()); errors.Is(unanswered, api.ErrNotFound) {
			// The daemon is from before declarations.
			unanswered = nil
		}
		if err := f.selectEnvFile(); err != nil {
			return err
		}
		d, err := request(ctx)
		if err = cmp.Or(err, unanswered); err != nil {
			return err
		}
		return do(client, d)
	})
}

// peekSideFile returns the text of a side project's compose file, or "", and leaves standard input for the request.
func (f *deployFlags) peekSideFile() (string, error) {
	if f.To.Project() == "" {
		return "", nil
	}
	text, err := composeText(f.In, f.file)
	switch {
	case f.file == "-" && err != nil:
		return "", cli.Usage(err)
	case f.file == "-":
		f.In = strings.NewReader(text)
	case err != nil:
		// The request reads the file again, and reports the error.
		return "", nil
	}
	return text, nil
}

// selectEnvFile sets the file that a preview reads in place of .env, unless --env-file has.
func (f *deployFlags) selectEnvFile() (err error) {
	if f.envFile != "" || !f.composeOptions().Side.Preview {
		return nil
	}
	path, found, err := previewEnvFile(f.file, f.To.Project())
	if found || f.kind.Domain != "" {
		f.envFile = path
	}
	if found {
		f.keepDotEnv = f.kind.Domain == ""
		note := "reading " + filepath.Base(path) + " in place of .env"
		if f.keepDotEnv {
			note += ", except for services that list both in env_file"
		}
		fmt.Fprintln(f.Err, note)
	}
	if err == nil && !found && f.envFile != "" && cli.Exists(filepath.Join(filepath.Dir(path), ".env")) {
		fmt.Fprintln(f.Err, "warning: a preview does not read .env; put its variables into .env.preview")
	}
	return err
}

// previewEnvFile returns the absolute path of .env.PROJECT next to a compose file if that exists, and
// otherwise that of .env.preview.
func previewEnvFile(file, project string) (path string, found bool, err error) {
	dir, err := filepath.Abs(filepath.Dir(file))
	if err != nil {
		return "", false, fmt.Errorf("find the project directory: %w", err)
	}
	if path = filepath.Join(dir, ".env."+project); !cli.Exists(path) {
		path = filepath.Join(dir, ".env.preview")
	}
	return path, cli.Exists(path), nil
}

// optionalDuration is a duration flag that also accepts days and weeks. Its value is nil unless the flag is set.
type optionalDuration struct{ value *time.Duration }

var daysOrWeeks = regexp.MustCompile(`[\d.]+[dw]`)

func (d *optionalDuration) Type() string { return "duration" }

func (d *optionalDuration) String() string {
	if d.value == nil {
		return ""
	}
	return d.value.String()
}

func (d *optionalDuration) Set(text string) error {
	value, err := time.ParseDuration(daysOrWeeks.ReplaceAllStringFunc(text, func(part string) string {
		hours, err := strconv.ParseFloat(part[:len(part)-1], 64)
		if hours *= 24; strings.HasSuffix(part, "w") {
			hours *= 7
		}
		if err != nil {
			return part
		}
		return strconv.FormatFloat(hours, 'f', -1, 64) + "h"
	}))
	if err != nil || value < 0 {
		return errors.New("expected a duration such as 15m, 12h or 3d")
	}
	d.value = &value
	return nil
}

// checkNotMainFiles keeps a side project that is deployed on a host from using the main project's
// directory there, which has production's .env and secrets.
func (f *deployFlags) checkNotMainFiles(b state.Bundle) error {
	if f.To.Project() == "" {
		return nil
	}
	mainDir := filepath.Dir(mainComposeFile(f.Env))
	paths := []string{b.Checkout.Dir}
	for _, file := range b.Files {
		if file.Name == ".env" && f.envFile != "" {
			file.Name = f.envFile
		} else if file.Name == compose.OriginalDotEnv {
			file.Name = filepath.Join(b.Checkout.Dir, ".env")
		} else if !filepath.IsAbs(file.Name) {
			file.Name = filepath.Join(b.Checkout.Dir, file.Name)
		}
		paths = append(paths, file.Name)
	}
	for _, path := range paths {
		if isInside(mainDir, path) {
			return cli.Refused(fmt.Sprintf("%s belongs to the main project, so project %s cannot use it", path, f.To.Project()),
				"deploy from a directory outside "+mainDir+" that has the side project's own compose file, .env and secrets")
		}
	}
	return nil
}

// mainComposeFile returns the path of the main project's compose file on a host.
func mainComposeFile(e cli.Env) string {
	config, _ := e.Lookup(cli.Variable("config"))
	return cmp.Or(config, systemd.DefaultConfig)
}

// isInside reports whether an absolute path, or the target of its symbolic links, is dir or below dir.
func isInside(dir, path string) bool {
	below := func(dir, path string) bool { return strings.HasPrefix(path+"/", dir+"/") }
	realDir, dirErr := filepath.EvalSymlinks(dir)
	realPath, pathErr := filepath.EvalSymlinks(path)
	return below(dir, path) || (dirErr == nil && pathErr == nil && below(realDir, realPath))
}

// imageName returns the name for a service's built or uploaded image. A side project has its own
// names, so that its builds never move a tag that another project uses.
func imageName(project, service, image string) string {
	if project == "" {
		return image
	}
	words := strings.FieldsFunc(strings.ToLower(state.Unqualify(project, service)), func(r rune) bool {
		return strings.ContainsRune("._-", r)
	})
	return state.Qualify(project, strings.Join(words, "-"))
}
