package cli

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// flagGroups is the annotation of a command whose flags are grouped. It has one line
// for each group: the title, a colon and the names of the flags.
const flagGroups = "flag groups"

// GroupFlags lists the named flags under a title in the command's help. Groups appear in
// the order of the calls, after the flags that are in no group.
func GroupFlags(c *cobra.Command, title string, names ...string) {
	if c.Annotations == nil {
		c.Annotations = map[string]string{}
	}
	c.Annotations[flagGroups] += title + ":" + strings.Join(names, " ") + "\n"
}

// FlagHelp returns the help for a command's own flags, with one section for each group.
func FlagHelp(c *cobra.Command) string {
	local := c.LocalFlags()
	grouped := map[string]bool{}
	var sections strings.Builder
	for line := range strings.Lines(c.Annotations[flagGroups]) {
		title, names, _ := strings.Cut(line, ":")
		group := pflag.NewFlagSet(title, pflag.ContinueOnError)
		for name := range strings.FieldsSeq(names) {
			group.AddFlag(local.Lookup(name))
			grouped[name] = true
		}
		sections.WriteString(section(title, FlagLines(group)))
	}
	rest := pflag.NewFlagSet("", pflag.ContinueOnError)
	local.VisitAll(func(f *pflag.Flag) {
		if !grouped[f.Name] {
			rest.AddFlag(f)
		}
	})
	return section("Flags", FlagLines(rest)) + sections.String()
}

// section returns an empty line, the title and the lines, or "" if there are no lines.
func section(title, lines string) string {
	if lines == "" {
		return ""
	}
	return "\n" + title + ":\n" + lines
}

// helpTemplate puts the examples before the description. A topic has only its text.
const helpTemplate = `{{if .IsAdditionalHelpTopicCommand}}{{.Long | trimTrailingWhitespaces}}
{{else}}{{.Short}}

{{if .HasParent}}{{with .Example}}Examples:
{{.}}

{{end}}{{with .Long}}{{. | trimTrailingWhitespaces}}

{{end}}{{end}}{{.UsageString}}{{end}}`

// SetHelp sets the layout of the help for all commands. The root command shows the
// overview instead of its description, subcommands and flags.
func SetHelp(root *cobra.Command, overview string) {
	root.SetHelpTemplate(helpTemplate)
	root.SetUsageFunc(func(c *cobra.Command) error {
		text := overview
		if c.HasParent() {
			text = usage(c)
		}
		_, err := fmt.Fprint(c.OutOrStderr(), text)
		return err
	})
}

// usage returns the syntax, subcommands and flags of a command.
func usage(c *cobra.Command) string {
	text := "Usage:\n  " + c.UseLine() + "\n"
	if c.HasAvailableSubCommands() {
		text += "  " + c.CommandPath() + " COMMAND\n"
	}
	title := "Commands"
	if c.HasHelpSubCommands() {
		title = "Topics"
	}
	return text + section(title, Summaries(c.Commands(), "  ")) + FlagHelp(c) + section("Global flags", FlagLines(c.InheritedFlags()))
}

// Summaries returns one line for each visible command or topic, followed by its subcommands.
func Summaries(commands []*cobra.Command, indent string) string {
	var b strings.Builder
	for _, c := range commands {
		if !c.Hidden {
			fmt.Fprintf(&b, "%-18s %s\n%s", indent+c.Name(), c.Short, Summaries(c.Commands(), indent+"  "))
		}
	}
	return b.String()
}

// FlagLines lists flags with their descriptions. It leaves out the "[=true|false]" that pflag writes after a switch.
func FlagLines(flags *pflag.FlagSet) string {
	plain := pflag.NewFlagSet("", pflag.ContinueOnError)
	plain.SortFlags = flags.SortFlags
	flags.VisitAll(func(f *pflag.Flag) {
		shown := *f
		if f.Value.Type() == "bool" {
			shown.Value = struct{ pflag.Value }{f.Value}
		}
		plain.AddFlag(&shown)
	})
	return plain.FlagUsages()
}
