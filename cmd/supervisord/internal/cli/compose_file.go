package cli

import (
	"context"
	"io"
	"os"
	"path/filepath"
	"slices"

	"github.com/spf13/cobra"

	"github.com/supervisord/supervisord/internal/project/compose"
)

const FileUsage = "the compose file, or - for standard input with the project in the current directory; further files are overrides"

// ComposeOptions returns the options that load a compose file as the selected project.
func ComposeOptions(e Env, overrides []string) compose.Options {
	return compose.Options{Environ: e.Environ, Overrides: overrides, Side: compose.Side{Name: e.To.Project()}}
}

// LoadProject is like compose.Load, but reads standard input for "-".
func LoadProject(ctx context.Context, stdin io.Reader, file string, opts compose.Options) (*compose.Project, error) {
	if file != "-" {
		return compose.Load(ctx, file, opts)
	}
	text, err := compose.Read(StdinName, stdin)
	if err != nil {
		return nil, err
	}
	if opts.Dir, err = os.Getwd(); err != nil {
		return nil, err
	}
	opts.FS, opts.Overrides = os.DirFS("/"), slices.Clone(opts.Overrides)
	for n, name := range opts.Overrides {
		if !filepath.IsAbs(name) {
			opts.Overrides[n] = filepath.Join(opts.Dir, name)
		}
	}
	return compose.Parse(ctx, StdinName, text, opts)
}

// StdinName is the name that messages give the file "-".
const StdinName = "standard input"

func OverrideFlag(c *cobra.Command) *[]string {
	return c.Flags().StringArray("override", nil, "compose `FILE` to merge over the first; can be repeated")
}

// DefaultFile is the default compose file of up and deploy.
const DefaultFile = "docker-compose.prod.yml"

// StartHint returns the advice for a host whose daemon is not running.
func StartHint(installed bool) string {
	if installed {
		return "run sudo systemctl start supervisord; if the daemon stops again, journalctl -u supervisord shows why"
	}
	return "run sudo supervisord install && sudo systemctl start supervisord"
}

// Installed reports whether this host has the systemd unit.
func Installed() bool {
	return slices.ContainsFunc([]string{"/etc/systemd/system/supervisord.service", "/lib/systemd/system/supervisord.service"}, func(path string) bool {
		_, err := os.Stat(path)
		return err == nil
	})
}

func Exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

const UnitName = "supervisord.service"
