package commands

import (
	"io"
	"slices"
	"testing"

	"github.com/spf13/cobra"

	"github.com/supervisord/supervisord/cmd/supervisord/internal/cli"
)

// everyCommand calls f with each command and help topic.
func everyCommand(f func(path string, c *cobra.Command)) {
	root := New(cli.Env{Out: io.Discard, Err: io.Discard, To: &cli.Connection{}})
	var visit func(c *cobra.Command)
	visit = func(c *cobra.Command) {
		for _, below := range c.Commands() {
			f(below.CommandPath()[len("supervisord "):], below)
			visit(below)
		}
	}
	visit(root)
}

func TestEveryCommandSupportsJSON(t *testing.T) {
	without := []string{
		// These print nothing, or output meant for people or a shell.
		"run", "relay", "mirror", "volume-tool", "dial-stdio", "filter-ports", "install", "demo", "demo backend", "monitoring scrape-config", "monitoring rules", "monitoring dashboard", "exec", "run-once", "cp", "help", "completion", "completion bash", "completion zsh", "completion fish", "completion powershell",
		// These only group subcommands.
		"backup", "data", "api-token", "token", "cache", "monitoring", "export", "notify",
	}
	everyCommand(func(path string, c *cobra.Command) {
		if has := c.Flags().Lookup("json") != nil; c.Runnable() && has == slices.Contains(without, path) {
			t.Errorf("supervisord %s: --json is %t", path, has)
		}
	})
}

// Flags that control a single invocation have no environment variable.
func TestOnlySettingsHaveVariables(t *testing.T) {
	everyCommand(func(path string, c *cobra.Command) {
		for _, name := range []string{"yes", "force", "file", "json", "timeout", "detach", "abandon-data", "to", "image", "no-backup"} {
			if f := c.Flags().Lookup(name); f != nil && len(f.Annotations["setting"]) > 0 {
				t.Errorf("supervisord %s: --%s has a variable", path, name)
			}
		}
	})
}

func TestCommandsAgreeAboutTimeoutsAndFiles(t *testing.T) {
	everyCommand(func(path string, c *cobra.Command) {
		timeout := c.Flags().Lookup("timeout")
		if timeout == nil && c.Flags().Lookup("detach") != nil {
			t.Errorf("supervisord %s waits, but has no --timeout", path)
		}
		if timeout != nil && (timeout.Value.Set("-1s") == nil || timeout.Value.Set("0") != nil) {
			t.Errorf("supervisord %s: --timeout must accept 0 and reject -1s", path)
		}
		readsFile := slices.Contains([]string{"up", "deploy", "plan", "validate", "export kubernetes"}, path)
		if f := c.Flags().Lookup("file"); f != nil && c.Flags().Lookup("override") == nil {
			t.Errorf("supervisord %s has no --override, so a repeated -f would drop a file", path)
		}
		if f := c.Flags().Lookup("file"); readsFile && (f == nil || f.Shorthand != "f") {
			t.Errorf("supervisord %s has no -f", path)
		}
	})
}
