package commands

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/supervisord/supervisord/cmd/supervisord/internal/cli"
)

const variablesHelp = `Flags can also be set with the environment variables shown in brackets. The
command line takes precedence.`

// addHelp adds the help command and its topics, and makes the root's help an overview of
// the groups. The topics are subcommands of help, so that their names are not commands.
func addHelp(root *cobra.Command, groups []group) {
	commands := &cobra.Command{Use: "commands", Short: "List all commands with their summaries"}
	topics := []*cobra.Command{
		commands,
		{
			Use: "flags", Short: "List the global flags and their variables",
			Long: "Global flags:\n" + cli.FlagLines(root.PersistentFlags()) + "\n" + variablesHelp +
				"\n\n-h or --help shows a command's help. \"supervisord --version\" or -v prints the version.",
		},
		{Use: "exit-codes", Short: "List the exit codes", Long: cli.ExitHelp},
	}
	h := help()
	h.AddCommand(topics...)
	root.SetHelpCommand(h)
	root.InitDefaultHelpCmd()
	last := &groups[len(groups)-1]
	last.commands = append(last.commands, h)

	var overview strings.Builder
	var sections []string
	for i, g := range groups {
		if i == mainGroups {
			overview.WriteString("\n")
		}
		var names []string
		for _, c := range g.commands {
			if !c.Hidden {
				names = append(names, c.Name())
			}
		}
		fmt.Fprintf(&overview, "%-13s %s\n", g.title+":", strings.Join(names, ", "))
		sections = append(sections, g.title+":\n"+cli.Summaries(g.commands, "  "))
	}
	commands.Long = strings.Join(sections, "\n")
	overview.WriteString(`
Usage:
  supervisord COMMAND [flags]   Run a command
  supervisord help COMMAND      Show a command's examples and flags
`)
	for _, topic := range topics {
		fmt.Fprintf(&overview, "  %-29s %s\n", topic.CommandPath(), topic.Short)
	}
	cli.SetHelp(root, overview.String())
}

// help returns a help command that fails for unknown commands.
func help() *cobra.Command {
	return &cobra.Command{
		Use:   "help [COMMAND | TOPIC]",
		Short: "Show help for a command or topic",
		Example: `  supervisord help backup restore
  supervisord help exit-codes`,
		// Help needs no settings.
		PersistentPreRunE: func(*cobra.Command, []string) error { return nil },
		RunE: func(cmd *cobra.Command, args []string) error {
			about, rest, err := cmd.Root().Find(args)
			if err != nil || (about.HasAvailableSubCommands() && len(rest) > 0) {
				if err := cli.Subcommand(about, rest); err != nil {
					return err
				}
			}
			about.InitDefaultHelpFlag()
			return about.Help()
		},
	}
}
