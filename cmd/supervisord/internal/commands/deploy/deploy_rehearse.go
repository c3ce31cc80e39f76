package deploy

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/supervisord/supervisord/cmd/supervisord/internal/cli"
	"github.com/supervisord/supervisord/cmd/supervisord/internal/console"
	"github.com/supervisord/supervisord/supervisor/api"
)

// checkRehearsal rejects the flags that have no meaning in a rehearsal.
func (f *deployFlags) checkRehearsal() error {
	hasDeployFlags := f.dryRun || f.resume || f.pull || f.Detach || f.canary != ""
	if f.rehearse && hasDeployFlags {
		return cli.Usage(errors.New("--rehearse cannot be combined with --dry-run, --resume, --pull, --detach or --canary"))
	}
	return nil
}

// rehearseMigrations runs a rehearsal and prints its report. A rehearsal can take hours, so
// only an explicit --timeout limits it.
func (f *deployFlags) rehearseMigrations(ctx context.Context, client *api.Client, d api.Deploy, limited bool) error {
	if limited && f.Timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeoutCause(ctx, f.Timeout, fmt.Errorf("the rehearsal was stopped after %s (--timeout)", f.Timeout))
		defer cancel()
	}
	var last api.MigrationUpdate
	var entered, printed time.Time
	report, err := api.RehearseMigrations(ctx, client, d, func(u api.MigrationUpdate) {
		if u.Phase != last.Phase || u.Service != last.Service {
			last = u
			entered = time.Now()
			printed = time.Now()
			fmt.Fprintln(f.Err, rehearsalPhase(u))
		}
		if u.Output != "" {
			fmt.Fprintf(f.Err, "%s | %s\n", u.Service, console.Printable(u.Output))
		} else if time.Since(printed) >= 15*time.Second {
			printed = time.Now()
			fmt.Fprintf(f.Err, "%s (%s)\n", rehearsalPhase(u), console.Age(time.Since(entered)))
		}
	})
	if err != nil {
		return err
	}
	for _, w := range report.Warnings {
		fmt.Fprintln(f.Err, "warning:", f.ScopeHints(w))
	}
	err = (&cli.Printer{Env: f.Env, JSON: f.JSON}).Print(report, func(s console.Screen) { printRehearsal(s, report) })
	if err == nil && report.Result != "passed" {
		return cli.ErrReported
	}
	return err
}

func rehearsalPhase(u api.MigrationUpdate) string {
	text := map[string]string{
		"queued": "waiting for another rehearsal on " + u.Host, "start": "starting a copy on " + u.Host,
		"restore": "restoring the newest backup", "check": "checking the copy", "swap": "activating the copy", "vacuum": "vacuuming the copy",
		"verify":  "verifying the backup",
		"control": "running the active revision's job", "migrate": "running the new revision's job",
	}[u.Phase]
	if text == "" {
		text = u.Phase
	}
	if u.Fraction > 0 {
		text += ", " + console.Percent(u.Fraction)
	}
	return u.Service + ": " + text
}

func printRehearsal(s console.Screen, r api.MigrationReport) {
	for _, db := range r.Databases {
		taken := fmt.Sprintf("backup %s of %s", db.Backup, console.Stamp(db.BackupAt))
		if !db.Restored {
			s.Printf("%s: %s did not restore %s\n", db.Service, db.Image, taken)
			continue
		}
		version := db.Version
		if db.BackupVersion != "" && db.BackupVersion != version {
			version += " (was " + db.BackupVersion + ")"
		}
		s.Printf("%s: PostgreSQL %s restored %s in %.1fs (%s)\n", db.Service, version, taken, db.RestoreSeconds, console.Bytes(db.Size))
		if len(db.ActiveFailed) > 0 {
			s.Printf("%s: the active revision's %s failed on the copy\n", db.Service, strings.Join(db.ActiveFailed, ", "))
		}
		for _, job := range db.Jobs {
			printRehearsedJob(s, job)
		}
	}
	if len(r.Skipped) > 0 {
		s.Printf("not run, because they use no database with backups: %s\n", strings.Join(r.Skipped, ", "))
	}
	if r.Result == "inconclusive" {
		s.Paragraph("A job in a rehearsal reaches only its database. It may need another service, a connection pooler or a mount.", console.Faint)
	}
	s.Printf("rehearsal: %s; nothing was changed\n", r.Result)
}

func printRehearsedJob(s console.Screen, j api.MigrationJob) {
	outcome := map[string]string{"timeout": "was stopped", "idle": "did not connect to the database, and was stopped"}[j.Stopped]
	switch {
	case outcome != "":
	case j.ExitCode != 0:
		outcome = fmt.Sprintf("failed with exit code %d", j.ExitCode)
	default:
		outcome = "succeeded"
	}
	growth := "grew by " + console.Bytes(j.Growth)
	if j.Growth < 0 {
		growth = "shrank by " + console.Bytes(-j.Growth)
	}
	s.Printf("%s %s after %.1fs; the database %s\n", j.Service, outcome, j.Seconds, growth)
	seconds := func(n float64) string {
		if n == 0 {
			return "-"
		}
		return fmt.Sprintf("%.2fs", n)
	}
	rows := [][]console.Cell{console.Cells("DATABASE", "TABLE", "READS BLOCKED", "WRITES BLOCKED", "ROWS LOCKED", "REWRITTEN")}
	for _, t := range j.Tables {
		rewritten := map[bool]string{true: "yes", false: "no"}[t.Rewritten]
		rows = append(rows, console.Cells(console.Printable(t.Database), console.Printable(t.Name),
			seconds(t.ReadSeconds), seconds(t.WriteSeconds), seconds(t.RowSeconds), rewritten))
	}
	if len(j.Tables) > 0 {
		s.Table(rows)
	}
	printSchemaChanges(s, j)
	if j.Omitted > 0 {
		s.Printf("%d more entries are omitted\n", j.Omitted)
	}
	if len(j.Withheld) > 0 {
		s.Printf("%s ran without the contents of %s; mount the project's files with :ro\n", j.Service, strings.Join(j.Withheld, ", "))
	}
	for _, e := range j.Exceeded {
		limit := " (" + time.Duration(e.Limit*float64(time.Second)).String() + ")"
		switch e.Key {
		case "max_growth":
			limit = " (" + console.Bytes(int64(e.Limit)) + ")"
		case "may_drop":
			limit = ""
		}
		s.Printf("%s exceeds x-deploy.rehearsal.%s%s\n", j.Service, e.Key, limit)
	}
}

// printSchemaChanges prints the changes of a job that can break the active revision.
func printSchemaChanges(s console.Screen, j api.MigrationJob) {
	for _, r := range j.Removed {
		kind := "table"
		change := "dropped"
		if r.Column != "" {
			kind = "column"
		}
		if r.Renamed {
			change = strings.TrimSuffix("renamed to "+r.RenamedTo, " to ")
		}
		effect := "old instances and a rollback fail if they use it"
		if r.Allowed {
			effect = "may_drop allows this"
		}
		s.Printf("%s\n", console.Printable(fmt.Sprintf("%s %s is %s: %s", kind, r.Name(), change, effect)))
	}
	for _, r := range j.Required {
		s.Printf("%s\n", console.Printable(describeRequired(r.Table, r.Column, r.Allowed)))
	}
}

// describeRequired describes a column that inserts must set. column is empty if the caller may not see its name.
func describeRequired(table, column string, allowed bool) string {
	name := "column " + table + "." + column
	if column == "" {
		name = "a new column of " + table
	}
	effect := "old instances and a rollback fail if their inserts omit it"
	if allowed {
		effect = "may_drop allows this"
	}
	return name + " is required and has no default: " + effect
}
