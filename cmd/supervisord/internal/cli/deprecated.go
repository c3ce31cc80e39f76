package cli

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// deprecatedVariables maps each command to the flags that are not settings but had
// an environment variable in early versions. New flags do not belong here.
func deprecatedVariables() map[string][]string {
	return map[string][]string{
		"abort":                 {"json"},
		"adopt":                 {"container", "detach", "ignore", "json", "timeout", "yes"},
		"adopt finish":          {"detach", "json", "timeout"},
		"adopt undo":            {"detach", "json", "own", "partly", "timeout"},
		"backup list":           {"json"},
		"backup now":            {"detach", "json"},
		"backup restore":        {"detach", "json", "to", "yes"},
		"backup verify":         {"detach", "json"},
		"canary":                {"json"},
		"certs":                 {"json"},
		"certs import":          {"cert", "key"},
		"certs rehearse":        {"json"},
		"demo":                  {"source"},
		"deploy":                {"build", "canary", "detach", "file", "image", "json", "no-backup", "no-cache", "timeout"},
		"events":                {"after", "follow", "json", "limit"},
		"hosts":                 {"json"},
		"hosts drain":           {"timeout", "wait"},
		"hosts remove":          {"abandon-data", "force"},
		"init":                  {"no-start", "token-ttl"},
		"install":               {"binary", "no-nginx", "now", "print", "root"},
		"join":                  {"join-token-file", "no-start", "token"},
		"leave":                 {"timeout"},
		"logs":                  {"follow", "since", "tail", "timestamps"},
		"promote":               {"detach", "force", "json", "timeout"},
		"recover":               {"yes"},
		"revisions":             {"json"},
		"revisions show":        {"json"},
		"rollback":              {"detach", "json", "timeout", "with-data", "yes"},
		"scale":                 {"json"},
		"status":                {"json"},
		"token create":          {"ttl"},
		"token list":            {"json"},
		"validate":              {"json"},
		"version":               {"json"},
		"why":                   {"json"},
		"completion bash":       {"no-descriptions"},
		"completion fish":       {"no-descriptions"},
		"completion powershell": {"no-descriptions"},
		"completion zsh":        {"no-descriptions"},
	}
}

// DeprecatedFlags returns the flags of cmd that have a deprecated environment variable.
func DeprecatedFlags(cmd *cobra.Command) []string { return deprecatedVariables()[commandName(cmd)] }

func commandName(cmd *cobra.Command) string {
	_, name, _ := strings.Cut(cmd.CommandPath(), " ")
	return name
}

// confirms reports whether a flag confirms a destructive step of a command.
func confirms(command, flag string) bool {
	return flag == "yes" || (command == "hosts remove" && slices.Contains([]string{"force", "abandon-data"}, flag))
}

// FillDeprecated sets the flags of cmd from their deprecated environment variables and
// prints a warning for each. The command line takes precedence.
//
// A variable that would confirm a destructive step is a usage error. Obeying it would
// let a forgotten variable destroy data, and ignoring it would leave a script waiting
// at a prompt.
func (e Env) FillDeprecated(cmd *cobra.Command) error {
	fs := cmd.Flags()
	command := commandName(cmd)
	for _, flag := range DeprecatedFlags(cmd) {
		variable := Variable(flag)
		value, _ := e.Lookup(variable)
		if value == "" || fs.Changed(flag) || !applies(fs, command, flag) {
			continue
		}
		if confirms(command, flag) {
			if on, err := strconv.ParseBool(value); err == nil && !on {
				continue
			}
			return Invalid(fmt.Errorf("%s is set, but an environment variable cannot confirm a destructive step; nothing was changed. Pass --%s, or unset the variable", variable, flag))
		}
		if err := fs.Set(flag, value); err != nil {
			return Usage(fmt.Errorf("%s: %w", variable, err))
		}
		fmt.Fprintf(e.Err, "warning: %s is deprecated; use --%s\n", variable, flag)
	}
	return nil
}

// applies reports whether a flag is relevant given the flags that are already set.
func applies(fs *pflag.FlagSet, command, flag string) bool {
	switch command + " --" + flag {
	case "join --token":
		// SUPERVISORD_TOKEN is also the API token.
		return !fs.Changed("join-token-file")
	case "rollback --yes":
		return fs.Lookup("with-data").Value.String() == "true"
	}
	return true
}
