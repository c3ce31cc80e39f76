package commands

import (
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/supervisord/supervisord/cmd/supervisord/internal/cli"
	"github.com/supervisord/supervisord/cmd/supervisord/internal/commands/data"
	"github.com/supervisord/supervisord/cmd/supervisord/internal/commands/deploy"
	"github.com/supervisord/supervisord/cmd/supervisord/internal/commands/hosts"
	"github.com/supervisord/supervisord/cmd/supervisord/internal/commands/operate"
	"github.com/supervisord/supervisord/cmd/supervisord/internal/console"
	"github.com/supervisord/supervisord/internal/helper/subcommands"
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

// group is a line of the root's help, and a section of "help commands".
type group struct {
	title    string
	commands []*cobra.Command
}

// mainGroups is the number of groups that the help sets apart at the top.
const mainGroups = 2

// groups returns the commands in the order of the help. Cobra's own groups would sort them by name.
func groups(e cli.Env) []group {
	hostsCommand := hosts.Hosts(e)
	hostsCommand.AddCommand(
		hosts.Maintain(e), hosts.Drain(e), hosts.Resume(e), hosts.Remove(e), hosts.RehearsePool(e), hosts.Certificates(e))
	type list = []*cobra.Command
	return []group{
		{"Get started", list{hosts.Setup(e), deploy.NewCompose(e), deploy.Validate(e), deploy.Up(e), Demo(e)}},
		{"Every day", list{
			operate.Status(e), operate.Logs(e), deploy.Deploy(e), deploy.Rollback(e), operate.Scale(e), operate.Why(e), operate.Page(e),
		}},
		{"Instances", list{operate.Ps(e), operate.Exec(e), operate.RunOnce(e), operate.Copy(e)}},
		{"Services", list{
			operate.Restart(e), operate.Stop(e), operate.Start(e), deploy.Down(e), operate.RunJob(e), operate.Certs(e), operate.Cache(e),
			deploy.Projects(e),
		}},
		{"Releases", list{deploy.Revisions(e), deploy.Canary(e), deploy.Promote(e), deploy.Abort(e)}},
		{"Autoscaling", list{operate.Recommend(e), operate.Plan(e), operate.Replay(e)}},
		{"Data", list{data.Backup(e), data.Data(e), data.Cancel(e), data.Volumes(e), data.Databases(e)}},
		{"Monitoring", list{
			operate.Top(e), operate.Events(e), operate.Alerts(e), operate.Silence(e), operate.Notify(e), operate.Monitoring(e),
		}},
		{"Hosts", list{
			hostsCommand, hosts.Install(e), hosts.Init(e), hosts.Join(e), hosts.Token(e), hosts.Leave(e), hosts.Recover(e), hosts.Run(e),
			hosts.FilterPorts(),
		}},
		{"Access", list{operate.Context(e), operate.APIToken(e), operate.Whoami(e), operate.Audit(e), operate.DialStdio(e)}},
		{"More", list{deploy.Adopt(e), deploy.Export(e), version(e)}},
	}
}

// New returns the tree of all commands.
func New(e cli.Env) *cobra.Command {
	root := &cobra.Command{
		Use:   "supervisord",
		Short: "Run containers behind nginx on plain Docker hosts, scaled by load",
		// Only the man page and the reference show this text. The help has topics instead.
		Long: `supervisord runs the services in a compose file behind nginx on one or more plain
Docker hosts, and scales them with load.

"supervisord help COMMAND" shows a command's examples and flags. The help also has
the topics commands, flags and exit-codes.

` + variablesHelp + "\n\n" + cli.ExitHelp,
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
			if err := operate.CheckRunsHere(e, cmd); err != nil {
				return err
			}
			operate.ImplyContext(e, cmd)
			return nil
		},
	}
	root.SetIn(e.In)
	root.SetOut(e.Out)
	root.SetErr(e.Err)
	root.SetFlagErrorFunc(cli.WrongFlag)
	root.SetVersionTemplate(versionLine(e.ReadVersion()))
	e.To.Register(root.PersistentFlags())
	all := groups(e)
	for _, g := range all {
		root.AddCommand(g.commands...)
	}
	root.AddCommand(subcommands.All()...)
	addCompletion(e, root, &all[len(all)-1])
	deploy.MergeRepeatedFiles(root)
	cli.NameVariables(root)
	addHelp(root, all)
	return root
}

// addCompletion adds cobra's completion command to root and a group, and makes it fail
// for an unknown shell. By default it would print its help and succeed.
func addCompletion(e cli.Env, root *cobra.Command, g *group) {
	// This fails only for a flag that is missing or already has a function.
	_ = root.RegisterFlagCompletionFunc("project", cli.EveryName(e, cli.Projects))
	root.InitDefaultCompletionCmd()
	completion, _, err := root.Find([]string{"completion"})
	if err != nil || completion == root {
		return
	}
	g.commands = append(g.commands, completion)
	completion.Short = "Generate shell completion for bash, zsh, fish or powershell"
	completion.Args = cli.Subcommand
	completion.RunE = e.NeedsSubcommand
	examples := map[string]string{
		"bash":       "  supervisord completion bash > /etc/bash_completion.d/supervisord",
		"fish":       "  supervisord completion fish > ~/.config/fish/completions/supervisord.fish",
		"powershell": "  supervisord completion powershell | Out-String | Invoke-Expression",
		"zsh":        `  supervisord completion zsh > "${fpath[1]}/_supervisord"`,
	}
	completion.Example = examples["bash"]
	for _, shell := range completion.Commands() {
		shell.Example = examples[shell.Name()]
	}
}
