package deploy

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"github.com/supervisord/supervisord/cmd/supervisord/internal/cli"
	"github.com/supervisord/supervisord/cmd/supervisord/internal/console"
	"github.com/supervisord/supervisord/internal/project/compose"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/supervisor/api"
)

func (f *deployFlags) registerOverrides(c *cobra.Command) {
	c.Flags().StringArrayVar(&f.overrides, "override", nil, "compose `FILE` to merge over the first, as with a second -f of docker compose; can be repeated")
	c.Flags().StringArrayVar(&f.overwrite, "overwrite", nil, "deploy your copy of the variable, file, directory or compose key `NAME`, even if the cluster's is newer; can be repeated")
}

// collect reads the variables and files that the compose file uses. It returns nil if there
// is no compose file.
func (f *deployFlags) collect(ctx context.Context, text string) (*state.Bundle, error) {
	if text == "" {
		if len(f.overrides) > 0 {
			return nil, cli.Usage(errors.New("--override requires -f FILE"))
		}
		if len(f.overwrite) > 0 {
			return nil, cli.Usage(errors.New("--overwrite requires -f FILE"))
		}
		if f.envFile != "" {
			return nil, cli.Usage(errors.New("--env-file requires -f FILE"))
		}
		return nil, nil
	}
	// The directory of "-" is the current one.
	name := f.file
	if name == "-" {
		name = cli.StdinName
	}
	options := f.composeOptions()
	options.Dir = filepath.Dir(f.file)
	c, err := compose.Collect(ctx, name, []byte(text), options)
	if err != nil {
		return nil, cli.Invalid(err)
	}
	for _, w := range c.Warnings {
		fmt.Fprintln(f.Err, "warning:", w)
	}
	c.Bundle.Checkout.Overwrite, c.Bundle.Checkout.ShareSecrets, f.local = f.overwrite, f.shareSecrets, c.Local
	return &c.Bundle, f.checkNotMainFiles(c.Bundle)
}

// send posts a deploy. If the daemon rejects a file that is also invalid here, the error has both reasons.
func (f *deployFlags) send(ctx context.Context, client *api.Client, d api.Deploy) (api.Deployed, error) {
	client = client.WithProjectOptions(f.projectOptions())
	begun, err := client.Deploy(ctx, d)
	if e, ok := errors.AsType[*api.Error](err); ok && e.Status == http.StatusUnprocessableEntity && f.invalid != nil {
		return begun, cli.Invalid(fmt.Errorf("%w\nwith the cluster's files and variables: %w", f.invalid, err))
	}
	return begun, err
}

// printInputChanges prints the warnings of a deploy or rollback, and the names of the
// variables and files that it changes.
func printInputChanges(e cli.Env, verb string, begun api.Deployed) {
	for _, warning := range begun.Warnings {
		fmt.Fprintln(e.Err, "warning:", e.ScopeHints(warning))
	}
	if len(begun.Variables) > 0 {
		fmt.Fprintf(e.Err, "%s variables: %s\n", verb, console.Printable(strings.Join(begun.Variables, ", ")))
	}
	if len(begun.Files) > 0 {
		fmt.Fprintf(e.Err, "%s files: %s\n", verb, console.Printable(strings.Join(begun.Files, ", ")))
	}
}
