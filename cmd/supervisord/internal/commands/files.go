package commands

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/supervisord/supervisord/cmd/supervisord/internal/cli"
	"github.com/supervisord/supervisord/internal/project/compose"
)

const fileUsage = "the compose file, or - for standard input with the project in the current directory; further files are overrides"

// mergeRepeatedFiles makes a repeated -f mean --override in c and its subcommands.
func mergeRepeatedFiles(c *cobra.Command) {
	if file, override := c.Flags().Lookup("file"), c.Flags().Lookup("override"); file != nil && override != nil {
		file.Value = &cli.FirstFile{Value: file.Value, Overrides: override.Value}
	}
	for _, sub := range c.Commands() {
		mergeRepeatedFiles(sub)
	}
}

// composeOptions returns the options that load a compose file as the selected project.
func composeOptions(e cli.Env, overrides []string) compose.Options {
	return compose.Options{Environ: e.Environ, Overrides: overrides, Side: compose.Side{Name: e.To.Project()}}
}

// loadProject is like compose.Load, but reads standard input for "-".
func loadProject(ctx context.Context, stdin io.Reader, file string, opts compose.Options) (*compose.Project, error) {
	if file != "-" {
		return compose.Load(ctx, file, opts)
	}
	text, err := compose.Read(stdinName, stdin)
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
	return compose.Parse(ctx, stdinName, text, opts)
}

// stdinName is the name that messages give the file "-".
const stdinName = "standard input"

// composeFiles adds -f and --override to a command that also takes its files as arguments.
// The returned function lists the main file and then the overrides.
func composeFiles(c *cobra.Command) func(args []string) ([]string, error) {
	file := c.Flags().StringP("file", "f", defaultFile, fileUsage)
	overrides := overrideFlag(c)
	return func(args []string) ([]string, error) {
		if len(args) == 0 {
			args = []string{*file}
		} else if c.Flags().Changed("file") {
			return nil, cli.Usage(errors.New("-f cannot be combined with arguments; add files with --override"))
		}
		return append(args, *overrides...), nil
	}
}

func overrideFlag(c *cobra.Command) *[]string {
	return c.Flags().StringArray("override", nil, "compose `FILE` to merge over the first; can be repeated")
}

// citeLocalFiles makes the daemon's warnings cite the local files instead of the host's copies.
func (f *deployFlags) citeLocalFiles(warnings []string) {
	// Several files may have the same warning at the same position, so each is used once.
	local := slices.Clone(f.local)
	for n, text := range warnings {
		same := func(w compose.Warning) bool { return strings.HasSuffix(text, strings.TrimPrefix(w.String(), w.File)) }
		if at := slices.IndexFunc(local, same); at >= 0 {
			warnings[n] = local[at].String()
			local = slices.Delete(local, at, at+1)
		}
	}
}
