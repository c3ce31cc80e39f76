package surface_test

import (
	"errors"
	"fmt"
	"io"
	"regexp"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/supervisord/supervisord/cmd/supervisord/internal/cli"
	"github.com/supervisord/supervisord/cmd/supervisord/internal/commands"
	"github.com/supervisord/supervisord/internal/cluster/membership"
	"github.com/supervisord/supervisord/supervisor/api"
)

// allCommands returns every command, including hidden ones.
func allCommands() []*cobra.Command {
	all := []*cobra.Command{commands.New(cli.Env{Version: "1", Out: io.Discard, Err: io.Discard, To: &cli.Connection{}})}
	all[0].InitDefaultVersionFlag()
	for i := 0; i < len(all); i++ {
		all = append(all, all[i].Commands()...)
	}
	return all
}

func commandNames(*testing.T) (entries []string) {
	for _, c := range allCommands() {
		entries = append(entries, c.CommandPath())
		for _, alias := range c.Aliases {
			entries = append(entries, c.Parent().CommandPath()+" "+alias)
		}
	}
	return entries
}

func flags(*testing.T) (entries []string) {
	for _, c := range allCommands() {
		c.LocalFlags().VisitAll(func(f *pflag.Flag) {
			entries = append(entries, fmt.Sprintf("%s --%s %s", c.CommandPath(), f.Name, f.Value.Type()))
			if f.Shorthand != "" {
				entries = append(entries, fmt.Sprintf("%s -%s is --%s", c.CommandPath(), f.Shorthand, f.Name))
			}
		})
	}
	return entries
}

func flagDefaults(*testing.T) (entries []string) {
	for _, c := range allCommands() {
		c.LocalFlags().VisitAll(func(f *pflag.Flag) {
			entries = append(entries, fmt.Sprintf("%s --%s=%q", c.CommandPath(), f.Name, f.DefValue))
		})
	}
	return entries
}

func variables(*testing.T) (entries []string) {
	for _, c := range allCommands() {
		c.LocalFlags().VisitAll(func(f *pflag.Flag) {
			for _, name := range f.Annotations["setting"] {
				entries = append(entries, c.CommandPath()+" "+name)
			}
		})
	}
	return entries
}

func exitCodes(*testing.T) (entries []string) {
	for cause, err := range map[string]error{
		"success": nil, "any other error": errors.New("failed"), "wrong usage": cli.Usage(errors.New("usage")),
		"invalid file": cli.Invalid(errors.New("file")), "invalid request": api.ErrInvalid, "unreachable": api.ErrUnreachable,
		"refused": api.ErrRefused, "forbidden": api.ErrForbidden, "not found": api.ErrNotFound, "no leader": api.ErrUnavailable,
		"left the cluster": membership.ErrLeft,
	} {
		entries = append(entries, fmt.Sprintf("%d %s", cli.ExitCode(err), cause))
	}
	for _, status := range []int{400, 401, 403, 404, 405, 409, 413, 422, 429, 500, 501, 502, 503, 504} {
		entries = append(entries, fmt.Sprintf("%d HTTP status %d", cli.ExitCode(&api.Error{Status: status}), status))
	}
	for _, m := range regexp.MustCompile(`(?m)^ +(\d+) `).FindAllStringSubmatch(cli.ExitHelp, -1) {
		entries = append(entries, m[1]+" is documented")
	}
	return entries
}
