package commands

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/supervisord/supervisord/cmd/supervisord/internal/cli"
	"github.com/supervisord/supervisord/cmd/supervisord/internal/console"
)

func versionLine(v cli.VersionInfo) string {
	return fmt.Sprintf("supervisord %s (%s, %s)\n", v.Version, v.Go, v.Platform)
}

func version(e cli.Env) *cobra.Command {
	c := &cobra.Command{
		Use:     "version",
		Short:   "Print the supervisord version",
		Example: "  supervisord version",
		Args:    cli.Want(),
	}
	p := cli.NewPrinter(e, c)
	c.RunE = func(*cobra.Command, []string) error {
		v := e.ReadVersion()
		return p.Print(v, func(s console.Screen) { s.Printf("%s", versionLine(v)) })
	}
	return c
}
