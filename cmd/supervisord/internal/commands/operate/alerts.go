package operate

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/supervisord/supervisord/cmd/supervisord/internal/cli"
	"github.com/supervisord/supervisord/cmd/supervisord/internal/console"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/supervisor/api"
)

// Alerts returns the alerts command.
func Alerts(e cli.Env) *cobra.Command {
	c := &cobra.Command{
		Use:   "alerts",
		Short: "List alerts, silences and receivers",
		Long: `List alerts, silences and notification receivers. An alert is a problem that has
lasted long enough to be reported. Configure when alerts are raised in
x-supervisor.alerts, and who is notified in x-supervisor.notify. "supervisord
status" also shows problems that are not alerts yet.`,
		Example: "  supervisord alerts",
		Args:    cli.Want(),
	}
	return cli.Answer(e, c, func(ctx context.Context, client *api.Client, _ []string) (api.Alerts, error) {
		return api.GetAlerts(ctx, client)
	}, showAlerts)
}

func showAlerts(s console.Screen, a api.Alerts) {
	if len(a.Alerts) == 0 {
		s.Printf("no active alerts\n")
	}
	for n, p := range a.Alerts {
		if n > 0 {
			s.Printf("\n")
		}
		style := console.Warn
		if p.Severity == state.SeverityError {
			style = console.Bad
		}
		s.Paragraph(p.Summary, style)
		more := fmt.Sprintf("%s of %s for %s", p.Key, p.Subject, console.Age(a.At.Sub(p.Since)))
		if !p.Silenced.IsZero() {
			more += ", silenced until " + console.Stamp(p.Silenced)
		}
		if p.Hint != "" {
			more += "; " + p.Hint
		}
		s.Paragraph(more, console.Faint)
	}
	silences(s, a)
	receivers(s, a)
}

func silences(s console.Screen, a api.Alerts) {
	if len(a.Silences) == 0 {
		return
	}
	rows := [][]console.Cell{console.Cells("SILENCED", "UNTIL", "BY")}
	for _, silence := range a.Silences {
		rows = append(rows, console.Cells(silence.Subject, console.Stamp(silence.Until), silence.By))
	}
	s.Printf("\n")
	s.Table(rows)
}

func receivers(s console.Screen, a api.Alerts) {
	if len(a.Receivers) == 0 {
		return
	}
	rows := [][]console.Cell{console.Cells("RECEIVER", "TYPE", "LAST SENT", "PROBLEM")}
	for _, r := range a.Receivers {
		problem := console.Cell{Text: "–"}
		if r.Error != "" {
			problem = console.Cell{Text: r.Error, As: console.Bad}
		}
		rows = append(rows, []console.Cell{{Text: r.Name}, {Text: string(r.Type)}, {Text: console.Ago(r.LastSent, a.At)}, problem})
	}
	s.Printf("\n")
	s.Table(rows)
}

// Silence returns the silence command.
func Silence(e cli.Env) *cobra.Command {
	c := &cobra.Command{
		Use:   "silence SUBJECT DURATION",
		Short: "Silence alerts for a service, host or kind of problem",
		Long: `Suppress notifications about SUBJECT for DURATION, such as 30m or 2h. Use "off"
to end the silence. SUBJECT is a service, a host, or a kind of problem such as
host_disk. Problems that remain when the silence ends are reported then.`,
		Example: "  supervisord silence backend 2h\n  supervisord silence backend off",
		Args:    cli.Want("SUBJECT", "DURATION"),
	}
	return cli.Answer(e, c, func(ctx context.Context, client *api.Client, args []string) (api.Alerts, error) {
		var d time.Duration
		if args[1] != "off" {
			var err error
			if d, err = time.ParseDuration(args[1]); err != nil || d <= 0 {
				return api.Alerts{}, cli.Usage(fmt.Errorf("%q: expected a duration such as 30m or 2h, or off", args[1]))
			}
		}
		return api.SilenceAlerts(ctx, client, api.Silence{Subject: args[0], Seconds: d.Seconds(), By: e.User()})
	}, func(s console.Screen, a api.Alerts) {
		if len(a.Silences) == 0 {
			s.Printf("nothing is silenced\n")
			return
		}
		for _, silence := range a.Silences {
			s.Printf("%s is silenced until %s\n", silence.Subject, console.Stamp(silence.Until))
		}
	})
}

// Notify returns the notify command.
func Notify(e cli.Env) *cobra.Command {
	c := &cobra.Command{
		Use:     "notify",
		Short:   "Test notifications",
		Example: "  supervisord notify test",
		Args:    cli.Subcommand,
		RunE:    e.NeedsSubcommand,
	}
	c.AddCommand(test(e))
	return c
}

func test(e cli.Env) *cobra.Command {
	c := &cobra.Command{
		Use:   "test [RECEIVER]",
		Short: "Send a test notification to one or all receivers",
		Long: `Send a test notification from this host to one receiver, or to every receiver in
x-supervisor.notify. Any permanent host can become the sender and needs the
receivers' secret files, so run this command on each permanent host.`,
		Example: `  supervisord notify test
  supervisord notify test ops`,
		Args: cli.AtMostOne("RECEIVER"),
	}
	p := cli.NewPrinter(e, c)
	c.RunE = func(cmd *cobra.Command, args []string) error {
		receiver := ""
		if len(args) > 0 {
			receiver = args[0]
		}
		return e.WithClient(func(client *api.Client) error {
			answer, err := api.TestNotifications(cmd.Context(), client, receiver)
			if err != nil {
				return err
			}
			var errs []error
			err = p.Print(answer, func(s console.Screen) {
				for _, r := range answer.Results {
					if r.Error == "" {
						s.Printf("%s: sent from %s\n", r.Receiver, answer.Host)
					}
				}
			})
			for _, r := range answer.Results {
				if r.Error != "" {
					errs = append(errs, fmt.Errorf("%s: %s", r.Receiver, r.Error))
				}
			}
			return errors.Join(append(errs, err)...)
		})
	}
	return c
}
