package commands

import (
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/supervisord/supervisord/cmd/supervisord/internal/cli"
	"github.com/supervisord/supervisord/cmd/supervisord/internal/console"
)

// Program is the process that a command runs in.
type Program struct {
	// Version is the version set at build time, or empty if none was set.
	Version string
	// Args holds the arguments without the program name. Environ holds the
	// environment as "NAME=value".
	Args, Environ []string
	Stdin         io.Reader
	Stdout        io.Writer
	Stderr        io.Writer
}

// Run runs the command that the arguments name and returns the exit code.
func (p Program) Run(ctx context.Context) int {
	e := cli.Env{
		Version: p.Version, Environ: p.Environ, In: p.Stdin,
		Out: console.Output(p.Stdout), Err: console.Output(p.Stderr), To: &cli.Connection{},
	}
	root := New(e)
	cli.WarnRepeated(e.Err, root, p.Args)
	root.SetArgs(p.Args)
	cmd, err := root.ExecuteContextC(ctx)
	if err != nil {
		e.Report(cmd, err)
	}
	for _, w := range []io.Writer{e.Out, e.Err} {
		// A failed flush cannot be printed, so report it through the exit code.
		if t, ok := w.(*console.Terminal); ok && t.Flush() != nil && err == nil {
			return cli.ExitCode(fmt.Errorf("write to the terminal"))
		}
	}
	return cli.ExitCode(err)
}

// group is a section of commands in the help.
type group struct {
	id, title string
	commands  []*cobra.Command
}

func groups(e cli.Env) []group {
	hosts := Hosts(e)
	hosts.AddCommand(Drain(e), Resume(e), Remove(e), rehearsePool(e), Certificates(e))
	return []group{
		{"look", "Inspect services:", []*cobra.Command{
			Status(e), Top(e), Ps(e), Events(e), Logs(e), Why(e), Page(e),
			Plan(e), Recommend(e), Replay(e),
		}},
		{"alerts", "Alerts and notifications:", []*cobra.Command{Alerts(e), Silence(e), Notify(e)}},
		{"work", "Access instances:", []*cobra.Command{Exec(e), runOnceCommand(e), Copy(e)}},
		{"change", "Deploy and manage services:", []*cobra.Command{
			Up(e), Down(e), Deploy(e), Rollback(e), Revisions(e), Canary(e), Promote(e), Abort(e),
			Restart(e), Stop(e), Start(e), Scale(e), RunJob(e), Cache(e), Adopt(e), projectsCommand(e),
		}},
		{"data", "Databases and certificates:", []*cobra.Command{Backup(e), Data(e), Volumes(e), Databases(e), Certs(e)}},
		{"hosts", "Hosts:", []*cobra.Command{
			Install(e), hosts, Init(e), Join(e), Token(e), Leave(e), Recover(e), Run(e), Relay(e), Mirror(e), volumeTool(e),
			contextCommand(e), dialStdio(e),
		}},
		{"access", "Users and API tokens:", []*cobra.Command{apiTokenCommand(e), whoamiCommand(e), auditCommand(e)}},
		{"more", "More:", []*cobra.Command{NewCompose(e), Validate(e), Monitoring(e), Export(e), Demo(e), version(e)}},
	}
}

// New returns the tree of all commands.
func New(e cli.Env) *cobra.Command {
	root := &cobra.Command{
		Use:   "supervisord",
		Short: "Run containers behind nginx on plain Docker hosts, scaled by load",
		Long: `supervisord runs the services in a compose file behind nginx on one or more plain
Docker hosts, and scales them with load.

Flags can also be set with the environment variables shown in brackets. The
command line takes precedence.

` + cli.ExitHelp,
		Version:       e.ReadVersion().Version,
		SilenceErrors: true,
		SilenceUsage:  true,
		Args:          cli.Subcommand,
		RunE:          e.NeedsSubcommand,
		PersistentPreRunE: func(cmd *cobra.Command, _ []string) error {
			if err := e.Fill(cmd.Flags()); err != nil {
				return err
			}
			if err := e.SelectProject(cmd); err != nil {
				return err
			}
			if err := checkRunsHere(e, cmd); err != nil {
				return err
			}
			return e.FillDeprecated(cmd)
		},
	}
	root.SetIn(e.In)
	root.SetOut(e.Out)
	root.SetErr(e.Err)
	root.SetFlagErrorFunc(cli.WrongFlag)
	root.SetVersionTemplate(versionLine(e.ReadVersion()))
	e.To.Register(root.PersistentFlags())
	for _, g := range groups(e) {
		root.AddGroup(&cobra.Group{ID: g.id, Title: g.title})
		for _, c := range g.commands {
			c.GroupID = g.id
			root.AddCommand(c)
		}
	}
	root.SetHelpCommand(help())
	root.SetHelpCommandGroupID("more")
	root.SetCompletionCommandGroupID("more")
	addCompletion(e, root)
	mergeRepeatedFiles(root)
	cli.NameVariables(root)
	return root
}

// addCompletion adds cobra's completion command and makes it fail for an
// unknown shell. By default it would print its help and succeed.
func addCompletion(e cli.Env, root *cobra.Command) {
	// This fails only for a flag that is missing or already has a function.
	_ = root.RegisterFlagCompletionFunc("project", cli.EveryName(e, cli.Projects))
	root.InitDefaultCompletionCmd()
	completion, _, err := root.Find([]string{"completion"})
	if err != nil || completion == root {
		return
	}
	completion.Short = "Generate shell completion for bash, zsh, fish or powershell"
	completion.Args = cli.Subcommand
	completion.RunE = e.NeedsSubcommand
}

// help returns a help command that fails for unknown commands.
func help() *cobra.Command {
	return &cobra.Command{
		Use:   "help [COMMAND]",
		Short: "Show help for a command",
		// Help needs no settings.
		PersistentPreRunE: func(*cobra.Command, []string) error { return nil },
		RunE: func(cmd *cobra.Command, args []string) error {
			about, rest, err := cmd.Root().Find(args)
			if err != nil || about.HasSubCommands() && len(rest) > 0 {
				if err := cli.Subcommand(about, rest); err != nil {
					return err
				}
			}
			about.InitDefaultHelpFlag()
			about.InitDefaultVersionFlag()
			return about.Help()
		},
	}
}
