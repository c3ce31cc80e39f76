package dump

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/supervisord/supervisord/backup"
)

// maintenance returns the database to connect to while creating or renaming the
// given one.
func maintenance(database string) string {
	if database == "postgres" {
		return "template1"
	}
	return "postgres"
}

// pgCloses marks a loaded database with the name of the database that a swap has closed
// for it. If the swap is interrupted, Drop reopens that database. The mark is stored as
// application_name, because only superusers may set custom parameters.
const pgCloses = "svd.closes="

// pgTerminate closes the connections that match a condition. Only a superuser may signal
// the server's own workers; the server stops autovacuum itself.
const pgTerminate = "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE pid <> pg_backend_pid() AND (usesysid IS NOT NULL OR current_setting('is_superuser') = 'on') AND "

// pgSwap returns SQL that exchanges two databases in one transaction. It first
// blocks new connections to the live database and terminates existing ones.
func pgSwap(loaded, inUse, old string) string {
	var b strings.Builder
	fmt.Fprintf(&b, "ALTER ROLE SESSION_USER IN DATABASE %s SET application_name TO %s;\n", quoteIdent(loaded), quoteText(pgCloses+inUse))
	fmt.Fprintf(&b, "ALTER DATABASE %s ALLOW_CONNECTIONS false;\n", quoteIdent(inUse))
	fmt.Fprintf(&b, pgTerminate+"datname IN (%s, %s);\n", quoteText(inUse), quoteText(loaded))
	// Terminated connections take a moment to disappear.
	fmt.Fprintf(&b, `DO $svd$ BEGIN
	FOR i IN 1..100 LOOP
		EXIT WHEN NOT EXISTS (SELECT 1 FROM pg_stat_activity WHERE datname IN (%s, %s));
		PERFORM pg_sleep(0.1);
		PERFORM pg_stat_clear_snapshot();
	END LOOP;
END $svd$;
`, quoteText(inUse), quoteText(loaded))
	fmt.Fprintf(&b, "BEGIN;\nALTER ROLE SESSION_USER IN DATABASE %[2]s RESET application_name;\nALTER DATABASE %[1]s RENAME TO %[3]s;\nALTER DATABASE %[2]s RENAME TO %[1]s;\nCOMMIT;\n",
		quoteIdent(inUse), quoteIdent(loaded), quoteIdent(old))
	// A template database could not be dropped.
	fmt.Fprintf(&b, "ALTER DATABASE %s ALLOW_CONNECTIONS true IS_TEMPLATE false;\n", quoteIdent(old))
	return b.String()
}

// Swap exchanges the existing databases one at a time. A loaded database with
// no live counterpart is just renamed.
func (p *postgres) Swap(ctx context.Context, into string, c backup.Content) (string, error) {
	f, err := p.server(ctx)
	if err != nil {
		return "", err
	}
	there := map[string]bool{}
	for _, d := range f.Databases {
		there[d.Name] = true
	}
	var olds, notes []string
	for i, inUse := range swapTargets(c, there, f.Main) {
		loaded, old := loadedName(c, i, into), ""
		if there[inUse] {
			old = fit(inUse, kept+strings.TrimPrefix(into, RestorePrefix))
		}
		if p.copies(p.loaded[loaded]) {
			notes = append(notes, p.disableJobs(ctx, loaded, inUse)...)
		}
		if err := p.swapOne(ctx, loaded, inUse, old); err != nil {
			return "", err
		}
		if old != "" && !p.Fresh {
			olds = append(olds, strconv.Quote(old))
		}
		notes = append(notes, p.resumeExtensions(ctx, inUse, p.loaded[loaded])...)
	}
	return strings.Join(append([]string{keptAs(olds)}, notes...), "; "), nil
}

// swapOne renames loaded to inUse, and inUse to old. If old is empty, inUse does not exist.
func (p *postgres) swapOne(ctx context.Context, loaded, inUse, old string) error {
	if old == "" {
		rename := fmt.Sprintf(pgTerminate+"datname = %s;\nALTER DATABASE %s RENAME TO %s;", quoteText(loaded), quoteIdent(loaded), quoteIdent(inUse))
		if _, err := p.maintain(ctx, inUse, rename); err != nil {
			return fmt.Errorf("rename the restored database to %s: %w", inUse, err)
		}
		return nil
	}
	if _, err := p.maintain(ctx, inUse, pgSwap(loaded, inUse, old)); err != nil {
		// Whatever failed, reopen the live database.
		ctx, cancel := p.cleanup(ctx)
		defer cancel()
		_, undo := p.maintain(ctx, inUse, "ALTER DATABASE "+quoteIdent(inUse)+" ALLOW_CONNECTIONS true")
		return errors.Join(fmt.Errorf("replace database %s: %w", inUse, err), undo)
	}
	if p.Fresh {
		if _, err := p.maintain(ctx, old, "DROP DATABASE "+quoteIdent(old)); err != nil {
			return fmt.Errorf("drop the empty database %s: %w", old, err)
		}
	}
	return nil
}

// swapTargets returns the names of the databases that those in a dump replace,
// normally their own names. A single database that the server lacks replaces
// the server's main database, which may have a different name in another
// service.
func swapTargets(c backup.Content, there map[string]bool, main string) []string {
	if len(c.Databases) == 0 {
		return []string{main}
	}
	names := make([]string, len(c.Databases))
	for i, d := range c.Databases {
		names[i] = d.Name
	}
	if len(names) == 1 && !there[names[0]] && main != "" && main != "postgres" && main != "template1" {
		names[0] = main
	}
	return names
}

func keptAs(olds []string) string {
	switch len(olds) {
	case 0:
		return "no previous database was kept"
	case 1:
		return "the previous database is kept as " + olds[0] + "; drop it when you no longer need it"
	}
	return "the previous databases are kept as " + strings.Join(olds, ", ") + "; drop them when you no longer need them"
}

// fit appends ending to name, truncating name to stay within the identifier
// length limit.
func fit(name, ending string) string {
	const most = 63
	return strings.ToValidUTF8(name[:min(len(name), most-len(ending))], "") + ending
}

func (p *postgres) Drop(ctx context.Context, into string) error {
	const list = `SELECT json_build_object('name', datname, 'closes', (SELECT substr(s, strpos(s, 'svd.closes=') + length('svd.closes='))
	FROM pg_db_role_setting, unnest(setconfig) s WHERE setdatabase = d.oid AND s ~ '^(application_name=)?svd[.]closes=' LIMIT 1)) FROM pg_database d`
	out, err := p.global(ctx, list)
	if err != nil {
		return fmt.Errorf("list temporary databases: %w", err)
	}
	databases, err := decode[struct{ Name, Closes string }](slices.Collect(strings.Lines(out)))
	if err != nil {
		return fmt.Errorf("list temporary databases: %w", err)
	}
	for _, d := range databases {
		if !loadedBy(into, d.Name) {
			continue
		}
		end := fmt.Sprintf(pgTerminate+"datname = %s;\nALTER DATABASE %[2]s IS_TEMPLATE false;\nDROP DATABASE %[2]s;", quoteText(d.Name), quoteIdent(d.Name))
		if d.Closes != "" {
			end = "ALTER DATABASE " + quoteIdent(d.Closes) + " ALLOW_CONNECTIONS true;\n" + end
		}
		if _, err := p.maintain(ctx, d.Name, end); err != nil {
			return fmt.Errorf("drop database %s: %w", d.Name, err)
		}
	}
	return nil
}

// pgRights prints whether the server is a standby, the account's name, whether the
// account may create databases, and the databases that it may not rename.
const pgRights = `SELECT json_build_object('standby', pg_is_in_recovery(), 'user', current_user, 'create', rolsuper OR rolcreatedb,
	'foreign', (SELECT json_agg(datname) FROM pg_database WHERE NOT pg_has_role(datdba, 'USAGE'))) FROM pg_roles WHERE rolname = current_user;`

func (p *postgres) restorable(ctx context.Context, c backup.Content) error {
	out, err := p.global(ctx, pgRights)
	if err != nil {
		return fmt.Errorf("query the account's privileges: %w", err)
	}
	rights, err := decode[struct {
		Standby, Create bool
		User            string
		Foreign         []string
	}]([]string{out})
	if err != nil {
		return err
	}
	const remedy = "give the service the password of a superuser (POSTGRESQL_POSTGRES_PASSWORD in Bitnami images)"
	r := rights[0]
	if r.Standby {
		return ErrReplica
	}
	if !r.Create {
		return fmt.Errorf("%w: role %s may not create databases; grant it CREATEDB, or %s", ErrCannotRestore, r.User, remedy)
	}
	for _, d := range c.Databases {
		if slices.Contains(r.Foreign, d.Name) {
			return fmt.Errorf("%w: role %s does not own database %s; make it the owner, or %s", ErrCannotRestore, r.User, d.Name, remedy)
		}
	}
	return nil
}
