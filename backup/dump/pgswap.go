package dump

import (
	"context"
	"errors"
	"fmt"
	"regexp"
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

// pgSwapLock serializes swaps, because the client of a killed daemon continues its script.
const pgSwapLock = "SELECT pg_advisory_lock(hashtext('supervisord swap'));\n"

// pgSwap returns SQL that exchanges all databases and runs record in one transaction. It first
// blocks new connections to the live databases and terminates existing ones. If another client has
// finished the swap, the script fails before it closes a database.
func pgSwap(moves []pgMove, record string) string {
	var closing, renames strings.Builder
	var names []string
	for _, move := range moves {
		loaded := quoteIdent(move.Loaded)
		live := quoteIdent(move.Live)
		old := quoteIdent(move.Old)
		names = append(names, quoteText(move.Loaded))
		if move.Old != "" {
			names = append(names, quoteText(move.Live))
			fmt.Fprintf(&closing, "ALTER ROLE SESSION_USER IN DATABASE %s SET application_name TO %s;\n", loaded, quoteText(pgCloses+move.Live))
			fmt.Fprintf(&closing, "ALTER DATABASE %s ALLOW_CONNECTIONS false;\n", live)
			fmt.Fprintf(&renames, "ALTER ROLE SESSION_USER IN DATABASE %s RESET application_name;\n", loaded)
			// A template database could not be dropped.
			fmt.Fprintf(&renames, "ALTER DATABASE %s RENAME TO %s;\nALTER DATABASE %[2]s ALLOW_CONNECTIONS true IS_TEMPLATE false;\n", live, old)
		}
		fmt.Fprintf(&renames, "ALTER DATABASE %s RENAME TO %s;\n", loaded, live)
	}
	return pgSwapLock + closing.String() + pgDisconnect("datname IN ("+strings.Join(names, ", ")+")") + "BEGIN;\n" + renames.String() + record + "COMMIT;\n"
}

// pgDisconnect returns a statement that closes the connections that match a condition, and waits up to
// ten seconds for them to disappear.
func pgDisconnect(condition string) string {
	return "DO " + quoteText(`BEGIN
	FOR i IN 1..500 LOOP
		PERFORM`+strings.TrimPrefix(pgTerminate, "SELECT")+condition+`;
		EXIT WHEN NOT FOUND;
		PERFORM pg_sleep(0.02);
		PERFORM pg_stat_clear_snapshot();
	END LOOP;
END`) + ";\n"
}

// Swap exchanges all databases in one transaction. A loaded database with no live counterpart is just renamed.
func (p *postgres) Swap(ctx context.Context, into string, c backup.Content) (string, error) {
	if !p.swaps(into) {
		return swapNamed(ctx, p, c, into)
	}
	return p.swap(ctx, into)
}

func (p *postgres) swap(ctx context.Context, into string) (string, error) {
	j, err := p.readJournal(ctx, into)
	if err != nil {
		return "", err
	}
	if !j.Swapped {
		if failure := p.exchange(ctx, into, &j); failure != nil {
			if j, err = p.reopen(ctx, into, j); err != nil || !j.Swapped {
				return "", errors.Join(failure, err)
			}
		}
	}
	var olds []string
	notes := j.Notes
	for _, move := range j.Moves {
		notes = append(notes, p.resumeExtensions(ctx, move)...)
		if move.Old == "" {
			continue
		}
		if !p.Fresh {
			olds = append(olds, strconv.Quote(move.Old))
		} else if _, err := p.maintain(ctx, move.Old, "DROP DATABASE IF EXISTS "+quoteIdent(move.Old)); err != nil {
			notes = append(notes, fmt.Sprintf("cannot drop the empty database %s: %v", move.Old, err))
		}
	}
	return strings.Join(append([]string{keptAs(olds)}, notes...), "; "), nil
}

func (p *postgres) exchange(ctx context.Context, into string, j *pgJournal) error {
	f, err := p.server(ctx)
	if err != nil {
		return err
	}
	there := f.names()
	for i, move := range j.Moves {
		if !there[move.Loaded] {
			return errNoCopy
		}
		if there[move.Live] {
			j.Moves[i].Old = keptName(move.Live, into)
		}
		if move.Copy {
			j.Notes = append(j.Notes, p.disableJobs(ctx, move)...)
		}
	}
	j.Swapped = true
	record, err := j.store(into)
	if err == nil {
		err = p.outside(ctx, j.Moves, pgSwap(j.Moves, record))
	}
	if err != nil {
		return fmt.Errorf("replace the databases: %w", err)
	}
	return nil
}

// reopen allows connections to the live databases after a failed exchange. It returns the stored journal,
// because the transaction may have committed nevertheless.
func (p *postgres) reopen(ctx context.Context, into string, j pgJournal) (pgJournal, error) {
	ctx, cancel := p.cleanup(ctx)
	defer cancel()
	var sql strings.Builder
	sql.WriteString(pgDisconnect(pgClientsOf(into)) + pgSwapLock)
	for _, move := range j.Moves {
		sql.WriteString(pgReopen(move.Live))
	}
	if err := p.outside(ctx, j.Moves, sql.String()); err != nil {
		return j, unfinished(fmt.Errorf("reopen the databases: %w", err))
	}
	return p.readJournal(ctx, into)
}

// pgReopen returns a statement that allows connections to a database, if it exists.
func pgReopen(database string) string {
	return "SELECT format('ALTER DATABASE %I ALLOW_CONNECTIONS true', datname) FROM pg_database WHERE NOT datallowconn AND datname = " +
		quoteText(database) + "\n\\gexec\n"
}

// outside runs statements in a database that is not being swapped.
func (p *postgres) outside(ctx context.Context, moves []pgMove, sql string) error {
	avoid := ""
	if slices.ContainsFunc(moves, func(move pgMove) bool { return move.Live == "postgres" }) {
		avoid = "postgres"
	}
	_, err := p.maintain(ctx, avoid, sql)
	return err
}

// pgClientsOf returns the condition for this package's sessions that create or alter the databases of a restore.
func pgClientsOf(into string) string {
	return "application_name = '" + pgApplication + "' AND usename = session_user AND query ~ " +
		quoteText(`DATABASE "`+regexp.QuoteMeta(into)+`(_[0-9]+)?"`)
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
	const list = `SELECT json_build_object('name', datname, 'invalid', datconnlimit = -2,
	'was', CASE datname WHEN 'contrib_regression' THEN shobj_description(oid, 'pg_database') END,
	'closes', (SELECT substr(s, strpos(s, 'svd.closes=') + length('svd.closes='))
	FROM pg_db_role_setting, unnest(setconfig) s WHERE setdatabase = d.oid AND s ~ '^(application_name=)?svd[.]closes=' LIMIT 1)) FROM pg_database d`
	out, err := p.global(ctx, pgDisconnect(pgClientsOf(into))+list)
	if err != nil {
		return fmt.Errorf("list temporary databases: %w", err)
	}
	databases, err := decode[struct {
		Name, Was, Closes string
		Invalid           bool
	}](slices.Collect(strings.Lines(out)))
	if err != nil {
		return fmt.Errorf("list temporary databases: %w", err)
	}
	for _, d := range databases {
		if !loadedBy(into, d.Name) && !loadedBy(into, d.Was) {
			continue
		}
		end := pgDisconnect("datname = "+quoteText(d.Name)) + "DROP DATABASE IF EXISTS " + quoteIdent(d.Name) + ";"
		// An interrupted DROP leaves an invalid database, which cannot be altered.
		if !d.Invalid {
			end = "ALTER DATABASE " + quoteIdent(d.Name) + " IS_TEMPLATE false ALLOW_CONNECTIONS false;\n" + end
		}
		if d.Closes != "" {
			end = pgSwapLock + pgReopen(d.Closes) + end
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

func (p *postgres) CheckRestore(ctx context.Context, c backup.Content) error {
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
