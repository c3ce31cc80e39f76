package cli

import (
	"context"
	"time"

	"github.com/spf13/cobra"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/supervisor/api"
)

// completionTimeout is the timeout for daemon calls during shell completion.
const completionTimeout = time.Second

// Names completes the first argument with names from the daemon. It offers none
// if the daemon is unreachable.
func Names(e Env, list func(context.Context, *api.Client) ([]string, error)) cobra.CompletionFunc {
	all := EveryName(e, list)
	return func(cmd *cobra.Command, args []string, word string) ([]string, cobra.ShellCompDirective) {
		if len(args) > 0 {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		return all(cmd, args, word)
	}
}

// EveryName completes every argument with names from the daemon.
func EveryName(e Env, list func(context.Context, *api.Client) ([]string, error)) cobra.CompletionFunc {
	return func(cmd *cobra.Command, _ []string, _ string) ([]string, cobra.ShellCompDirective) {
		if e.Fill(cmd.Flags()) != nil {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		ctx, cancel := context.WithTimeout(cmd.Context(), completionTimeout)
		defer cancel()
		var names []string
		err := e.WithClient(func(client *api.Client) (err error) {
			names, err = list(ctx, client)
			return err
		})
		if err != nil {
			return nil, cobra.ShellCompDirectiveError
		}
		return names, cobra.ShellCompDirectiveNoFileComp
	}
}

// Services returns the service names for shell completion.
func Services(ctx context.Context, client *api.Client) ([]string, error) {
	answer, err := client.Services(ctx)
	var names []string
	for _, s := range answer.Services {
		names = append(names, cobra.CompletionWithDesc(state.Unqualify(client.Project(), s.Name), s.Image))
	}
	return names, err
}

// Hosts returns the host names for shell completion.
func Hosts(ctx context.Context, client *api.Client) ([]string, error) {
	answer, err := client.Hosts(ctx)
	var names []string
	for _, h := range answer.Hosts {
		names = append(names, cobra.CompletionWithDesc(h.Name, h.State))
	}
	return names, err
}

// Projects returns the names of the side projects for shell completion.
func Projects(ctx context.Context, client *api.Client) ([]string, error) {
	answer, err := client.Projects(ctx)
	var names []string
	for _, p := range answer.Projects {
		if !p.Main {
			names = append(names, cobra.CompletionWithDesc(p.Name, string(p.State)))
		}
	}
	return names, err
}
