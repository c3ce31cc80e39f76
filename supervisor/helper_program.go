package supervisor

import (
	"context"
	"slices"

	"github.com/spf13/cobra"

	"github.com/supervisord/supervisord/internal/helper/subcommands"
)

// RunHelper runs the program of a helper container, if args name one. args are the arguments of the process without
// the program's name. The daemon starts its own binary in those containers, so a program that calls [Run] must first
// call RunHelper, and exit if it returns true.
func RunHelper(ctx context.Context, args []string) (ran bool, err error) {
	all := subcommands.All()
	at := slices.IndexFunc(all, func(c *cobra.Command) bool { return len(args) > 0 && c.Name() == args[0] })
	if at < 0 {
		return false, nil
	}
	helper := all[at]
	helper.SilenceErrors, helper.SilenceUsage = true, true
	helper.SetArgs(args[1:])
	return true, helper.ExecuteContext(ctx)
}
