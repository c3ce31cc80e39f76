package data

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/supervisord/supervisord/cmd/supervisord/internal/cli"
	"github.com/supervisord/supervisord/cmd/supervisord/internal/console"
	"github.com/supervisord/supervisord/supervisor/api"
)

// Databases returns the databases command.
func Databases(e cli.Env) *cobra.Command {
	c := &cobra.Command{
		Use:   "databases",
		Short: "Show connections, size and replication of databases",
		Long: `databases shows the load on each database and which clients hold its
connections. It covers services in the compose file and external databases that
are backed up. Databases are polled every 15s with the account used for backups.
Sizes are updated every minute, or up to every 5 minutes if that query is slow.

For PostgreSQL, it also lists the slow statements without their values, who
blocks whom while a job runs, and what a switch to the standby would lose.`,
		Example: "  supervisord databases",
		Args:    cli.Want(),
	}
	return cli.Answer(e, c, func(ctx context.Context, client *api.Client, _ []string) (api.Databases, error) {
		return api.Data{Client: client}.Databases(ctx)
	}, printDatabases)
}

func printDatabases(s console.Screen, a api.Databases) {
	defer printStandbys(s, a)
	if len(a.Databases) == 0 {
		s.Printf("no database has been polled yet\n")
		return
	}
	s.Table(databaseRows(a.Databases, a.At))
	if rows := clientRows(a.Databases); len(rows) > 1 {
		s.Printf("\n")
		s.Table(rows)
	}
	if rows := statementRows(a.Databases); len(rows) > 1 {
		s.Printf("\n")
		s.Table(rows)
	}
	for _, d := range a.Databases {
		for _, w := range d.LockWaits {
			s.Printf("\n%s\n", console.Printable(w.Summary))
		}
	}
	for _, b := range a.Continuous {
		cli.PrintContinuous(s, &b, false)
	}
}

// busyShare is the fraction of the connection limit at which the count is
// highlighted.
const busyShare = 0.8

func databaseRows(all []api.Database, now time.Time) [][]console.Cell {
	rows := [][]console.Cell{console.Cells("DATABASE", "HOST", "CONNECTIONS", "LIMIT", "SIZE", "SLOW", "NOTE")}
	for _, d := range all {
		name := d.Name
		if d.Instance != "" {
			name = d.Instance
		}
		if d.Error != "" {
			rows = append(rows, []console.Cell{{Text: name}, {Text: d.Host}, {Text: "-"}, {Text: "-"}, {Text: "-"}, {Text: "-"},
				{Text: "cannot be queried: " + d.Error, As: console.Warn}})
			continue
		}
		connections := console.Cell{Text: fmt.Sprint(d.Connections)}
		limit := "-"
		if d.Limit() > 0 {
			limit = fmt.Sprint(d.Limit())
			if float64(d.Connections) >= busyShare*float64(d.Limit()) {
				connections.As = console.Warn
			}
		}
		rows = append(rows, []console.Cell{
			{Text: name}, {Text: d.Host}, connections, {Text: limit}, {Text: console.Bytes(d.Size)},
			{Text: fmt.Sprint(d.Slow)}, {Text: replication(d, now), As: console.Faint},
		})
	}
	return rows
}

// replication describes a database's replication status and notes if the data
// is stale.
func replication(d api.Database, now time.Time) string {
	var notes []string
	if d.Lag != nil {
		notes = append(notes, fmt.Sprintf("replica, %.1fs behind", *d.Lag))
	}
	for _, r := range d.Replicas {
		notes = append(notes, fmt.Sprintf("replica %s is %s, %.1fs behind", r.Address, r.State, r.Lag))
	}
	if age := now.Sub(d.At); age > time.Minute {
		notes = append(notes, "as of "+console.Ago(d.At, now))
	}
	return strings.Join(notes, "; ")
}

// serverName returns the name of a database, or the name of its instance if the database has several.
func serverName(d api.Database, all []api.Database) string {
	if slices.ContainsFunc(all, func(other api.Database) bool { return other.Name == d.Name && other.Instance != d.Instance }) {
		return cmp.Or(d.Instance, d.Name)
	}
	return d.Name
}

// clientRows returns table rows of connections by client instance.
func clientRows(all []api.Database) [][]console.Cell {
	rows := [][]console.Cell{console.Cells("DATABASE", "CLIENT", "CONNECTIONS", "ACTIVE", "IDLE", "IN TRANSACTION")}
	for _, d := range all {
		for _, k := range d.Clients {
			client := k.Instance
			switch {
			case client != "":
			case k.OtherHosts:
				client = "instances on other hosts"
			case k.ThisHost:
				client = "instances on " + d.Host
			case k.Address == "":
				client = "alongside the database"
			default:
				client = k.Address
			}
			rows = append(rows, console.Cells(serverName(d, all), client, fmt.Sprint(k.Connections),
				fmt.Sprint(k.States["active"]), fmt.Sprint(k.States["idle"]), fmt.Sprint(k.States["idle in transaction"])))
		}
	}
	return rows
}

// statementRows returns table rows of slow statements.
func statementRows(all []api.Database) [][]console.Cell {
	rows := [][]console.Cell{console.Cells("DATABASE", "PID", "CLIENT", "TIME", "STATE", "SLOW STATEMENT")}
	for _, d := range all {
		for _, s := range d.SlowStatements {
			doing := "running"
			if s.Blocked {
				doing = "blocked"
			}
			age := time.Duration(s.Seconds) * time.Second
			rows = append(rows, console.Cells(serverName(d, all), fmt.Sprint(s.PID), cmp.Or(s.Client, "local"),
				age.String(), doing, console.Printable(s.Text)))
		}
	}
	return rows
}
