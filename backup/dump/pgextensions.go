package dump

import (
	"context"
	"fmt"
	"slices"
)

// Extensions that pg_restore alone cannot restore.
const (
	timescale = "timescaledb"
	pgCron    = "pg_cron"
)

// pgExtension is an extension that is installed in a database.
type pgExtension struct {
	Name    string `json:"name"`
	Version string `json:"version"`
	Schema  string `json:"schema"`
}

func hasExtension(all []pgExtension, name string) bool {
	return slices.ContainsFunc(all, func(e pgExtension) bool { return e.Name == name })
}

// inBuiltinSchema reports whether the extension's schema exists in an empty database.
func (e pgExtension) inBuiltinSchema() bool { return e.Schema == "public" || e.Schema == "pg_catalog" }

// prepareExtensions readies an empty database for pg_restore.
func (p *postgres) prepareExtensions(ctx context.Context, into string, all []pgExtension) error {
	// pg_cron goes first, because its step renames the database.
	for _, name := range []string{pgCron, timescale} {
		i := slices.IndexFunc(all, func(e pgExtension) bool { return e.Name == name })
		if i < 0 {
			continue
		}
		var err error
		if name == pgCron {
			_, err = p.maintain(ctx, into, installCron(into, all[i]))
		} else {
			_, err = p.sql(ctx, into, installTimescale(into, all[i]))
		}
		if err != nil {
			// The cause is not wrapped: the server is at fault, not the backup.
			return fmt.Errorf("install %s %s in database %s: %v", name, all[i].Version, into, err)
		}
	}
	return nil
}

// installTimescale returns statements that put a database into restore mode. The dump
// contains the extension's catalog, so the same version must be installed.
func installTimescale(into string, e pgExtension) string {
	if !e.inBuiltinSchema() {
		// The dump creates the schema and then the extension.
		return "ALTER DATABASE " + quoteIdent(into) + " SET timescaledb.restoring = 'on';"
	}
	return fmt.Sprintf("CREATE EXTENSION timescaledb SCHEMA %[1]s VERSION %[2]s;\nSELECT %[1]s.timescaledb_pre_restore();", quoteIdent(e.Schema), quoteText(e.Version))
}

// installCron returns a psql script that installs pg_cron. The extension refuses any
// database except the live one and "contrib_regression", so the new database takes that
// name for a moment. It is renamed back even if the installation fails, in which case
// pg_restore reports the error. If the script is interrupted, Drop finds the database by its comment.
func installCron(into string, e pgExtension) string {
	schema := ""
	if e.inBuiltinSchema() {
		schema = " SCHEMA " + quoteIdent(e.Schema)
	}
	return fmt.Sprintf(`SELECT current_database() AS home \gset
%[3]sdatname = %[4]s;
COMMENT ON DATABASE %[1]s IS %[4]s;
ALTER DATABASE %[1]s RENAME TO contrib_regression;
\connect contrib_regression
\set ON_ERROR_STOP off
CREATE EXTENSION pg_cron%[2]s;
\set ON_ERROR_STOP on
\connect :home
ALTER DATABASE contrib_regression RENAME TO %[1]s;
COMMENT ON DATABASE %[1]s IS NULL;
`, quoteIdent(into), schema, pgTerminate, quoteText(into))
}

// finishExtensions ends restore mode. Background jobs stay stopped until the swap,
// because a retention policy would delete rows before they are compared.
func (p *postgres) finishExtensions(ctx context.Context, into string, all []pgExtension) error {
	if !hasExtension(all, timescale) {
		return nil
	}
	if _, err := p.sql(ctx, into, "ALTER DATABASE "+quoteIdent(into)+" RESET timescaledb.restoring;"); err != nil {
		return fmt.Errorf("end the restore mode of TimescaleDB in database %s: %w", into, err)
	}
	return nil
}

// copies reports whether a database is restored alongside its original. A replica's backup is
// restored to another server in order to replace the primary's data.
func (p *postgres) copies(d pgDatabase) bool { return p.Copy && !d.Replica }

// disableJobs turns off the scheduled jobs of a loaded database.
func (p *postgres) disableJobs(ctx context.Context, move pgMove) (notes []string) {
	for _, e := range move.Extensions {
		var disable string
		switch e.Name {
		case pgCron:
			disable = "UPDATE cron.job SET active = false;"
		case timescale:
			// Lower IDs are the extension's own jobs.
			disable = "SELECT " + quoteIdent(e.Schema) + ".alter_job(job_id, scheduled => false) " +
				"FROM timescaledb_information.jobs WHERE job_id >= 1000;"
		default:
			continue
		}
		if _, err := p.sql(ctx, move.Loaded, disable); err != nil {
			notes = append(notes, fmt.Sprintf("cannot disable the %s jobs in the copy of %s: %v", e.Name, move.Live, err))
		} else {
			notes = append(notes, fmt.Sprintf("the %s jobs in the copy of %s are disabled", e.Name, move.Live))
		}
	}
	return notes
}

// resumeExtensions restarts background jobs after a swap. The data is in place by then,
// so it returns what is left to do as notes.
func (p *postgres) resumeExtensions(ctx context.Context, move pgMove) (notes []string) {
	for _, e := range move.Extensions {
		switch {
		case e.Name == timescale:
			if _, err := p.sql(ctx, move.Live, "SELECT "+quoteIdent(e.Schema)+".timescaledb_post_restore();"); err != nil {
				notes = append(notes, fmt.Sprintf("timescaledb_post_restore() failed in database %s, so its jobs may not run: %v", move.Live, err))
			}
		case e.Name == pgCron && !p.Fresh && !move.Copy:
			notes = append(notes, "restart the service so that pg_cron resumes its jobs")
		}
	}
	return notes
}
