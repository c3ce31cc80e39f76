package commands

import (
	"context"
	"errors"
	"strings"

	"github.com/spf13/cobra"

	"github.com/supervisord/supervisord/cmd/supervisord/internal/cli"
	"github.com/supervisord/supervisord/supervisor/compose"
)

// composeFiles adds -f and --override to a command that also takes its files as arguments.
// The returned function lists the main file and then the overrides.
func composeFiles(c *cobra.Command) func(args []string) ([]string, error) {
	file := c.Flags().StringP("file", "f", defaultFile, "the compose file")
	overrides := c.Flags().StringArray("override", nil, "compose `FILE` to merge over the first; can be repeated")
	return func(args []string) ([]string, error) {
		if len(args) == 0 {
			args = []string{*file}
		} else if c.Flags().Changed("file") {
			return nil, cli.Usage(errors.New("-f cannot be combined with arguments; add files with --override"))
		}
		return append(args, *overrides...), nil
	}
}

// citeLocalFiles makes the daemon's warnings cite the local files instead of the host's copies.
func (f *deployFlags) citeLocalFiles(ctx context.Context, warnings []string) {
	if len(warnings) == 0 || f.file == "" || f.file == "-" {
		return
	}
	local, err := compose.Load(ctx, f.file, compose.Options{Environ: f.Environ, Overrides: f.overrides})
	if err != nil {
		return // The project is complete only with the cluster's files.
	}
	for n, text := range warnings {
		for _, w := range local.Warnings {
			if strings.HasSuffix(text, strings.TrimPrefix(w.String(), w.File)) {
				warnings[n] = w.String()
			}
		}
	}
}
