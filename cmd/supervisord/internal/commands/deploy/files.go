package deploy

import (
	"errors"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/supervisord/supervisord/cmd/supervisord/internal/cli"
	"github.com/supervisord/supervisord/internal/project/compose"
)

// MergeRepeatedFiles makes a repeated -f mean --override in c and its subcommands.
func MergeRepeatedFiles(c *cobra.Command) {
	if file, override := c.Flags().Lookup("file"), c.Flags().Lookup("override"); file != nil && override != nil {
		file.Value = &cli.FirstFile{Value: file.Value, Overrides: override.Value}
	}
	for _, sub := range c.Commands() {
		MergeRepeatedFiles(sub)
	}
}

// composeFiles adds -f and --override to a command that also takes its files as arguments.
// The returned function lists the main file and then the overrides.
func composeFiles(c *cobra.Command) func(args []string) ([]string, error) {
	file := c.Flags().StringP("file", "f", cli.DefaultFile, cli.FileUsage)
	overrides := cli.OverrideFlag(c)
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
