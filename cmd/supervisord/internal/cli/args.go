package cli

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/supervisord/supervisord/cmd/supervisord/internal/console"
)

// Want requires exactly one argument for each name.
func Want(names ...string) cobra.PositionalArgs {
	return func(_ *cobra.Command, args []string) error {
		if len(args) == len(names) {
			return nil
		}
		expected := strings.Join(names, " ")
		if expected == "" {
			expected = "no arguments"
		}
		return Usage(fmt.Errorf("expected %s, got %s", expected, console.Counted(len(args), "argument")))
	}
}

// OneOrMore requires at least one argument with the given name.
func OneOrMore(name string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if len(args) == 0 {
			return Want(name)(cmd, args)
		}
		return nil
	}
}

// AtMostOne accepts one optional argument with the given name.
func AtMostOne(name string) cobra.PositionalArgs {
	return func(_ *cobra.Command, args []string) error {
		if len(args) > 1 {
			return Usage(fmt.Errorf("expected at most one %s, got %s", name, console.Counted(len(args), "argument")))
		}
		return nil
	}
}

// Subcommand validates the arguments of a command that has subcommands. Any
// remaining argument is an unknown command.
func Subcommand(cmd *cobra.Command, args []string) error {
	if len(args) == 0 {
		return nil
	}
	var names []string
	for _, c := range cmd.Commands() {
		if c.IsAvailableCommand() {
			names = append(names, c.Name())
		}
	}
	hint := cmd.CommandPath() + " --help lists the commands"
	if near := nearest(args[0], names); near != "" {
		hint = "did you mean " + near + "?"
	}
	return &usageError{err: fmt.Errorf("unknown command %q", args[0]), hint: hint}
}

// NeedsSubcommand prints the usage and fails. It is the RunE of a command that
// only groups subcommands.
func (e Env) NeedsSubcommand(cmd *cobra.Command, _ []string) error {
	fmt.Fprintln(e.Err, cmd.UsageString())
	return Usage(fmt.Errorf("no command specified"))
}

// WrongFlag converts a flag parsing error into a usage error.
func WrongFlag(cmd *cobra.Command, err error) error {
	wrong := &usageError{err: err}
	name, unknown := strings.CutPrefix(err.Error(), "unknown flag: --")
	if !unknown {
		return wrong
	}
	var names []string
	cmd.Flags().VisitAll(func(f *pflag.Flag) { names = append(names, f.Name) })
	if near := nearest(name, names); near != "" {
		wrong.hint = "did you mean --" + near + "?"
	}
	return wrong
}

// Pairs parses the KEY=VALUE arguments of a repeatable flag. Each key may
// appear once.
func Pairs(flag, form string, all []string) (map[string]string, error) {
	pairs := map[string]string{}
	for _, text := range all {
		key, value, ok := strings.Cut(text, "=")
		if !ok || key == "" || value == "" {
			return nil, Usage(fmt.Errorf("%s %q: expected %s", flag, text, form))
		}
		if _, twice := pairs[key]; twice {
			return nil, Usage(fmt.Errorf("%s: %s is specified twice", flag, key))
		}
		pairs[key] = value
	}
	return pairs, nil
}
