package dump

import (
	"bufio"
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/supervisord/supervisord/backup"
)

// pgRestore loads a dump into the database with connection string $1. If $2 is
// a number of jobs, it first writes the dump to a file whose name contains $3,
// because a parallel pg_restore must seek in the dump. $4 is an additional
// option.
const pgRestore = pgEnv + plain + `
db=$1 jobs=$2 name=svd-$3 more=${4:-}
help=$(pg_restore --help) || exit
case $help in *--no-subscriptions*) more="$more --no-subscriptions";; esac
restore() {
	if [ -z "$newer" ]; then pg_restore --exit-on-error --no-password $more -d "$db" "$@"; return; fi
	message=$(pg_restore --no-password $more -d "$db" "$@" 2>&1 >/dev/null 7>&- 8>&-) && return
	code=$?
	errors=$(printf '%s\n' "$message" | grep -c 'error: ') unknown=$(printf '%s\n' "$message" | grep -c 'error: .*unrecognized configuration parameter "transaction_timeout"')
	[ "$errors" -gt 0 ] && [ "$errors" = "$unknown" ] && return
	printf '%s\n' "$message" >&2
	return "$code"
}
# From version 17 on, pg_restore begins with a setting that older servers do not
# know: there this error is no reason to stop, and all others are found at the end.
newer=
version=$(pg_restore --version); version=${version#*) }
if [ "${version%%[!0-9]*}" -ge 17 ]; then
	[ "$(psql -X -q -A -t -d "$db" -c "SELECT count(*) FROM pg_settings WHERE name = 'transaction_timeout'" </dev/null)" = 1 ] || newer=yes
fi
load() {
	if [ -z "$jobs" ]; then restore; return; fi
	for dir in "${TMPDIR:-/tmp}" /dev/shm /var/tmp; do
		file=$dir/$name
		( umask 077; set -C; : >"$file" ) 2>/dev/null && break
		file=
	done
	if [ -z "$file" ]; then echo "no writable directory for temporary files; mount a tmpfs at /tmp" >&2; return 1; fi
	cat >"$file" && restore --jobs="$jobs" "$file"
	code=$?
	rm -f "$file"
	return "$code"
}
plain
`

// pgReadOnly makes the server read-only except for these tools' sessions, so that
// background work of an extension, such as pg_cron jobs, cannot change what a
// restore test compares.
const pgReadOnly = "ALTER SYSTEM SET default_transaction_read_only = on;\nSELECT pg_reload_conf();"

// Load creates the missing roles and then the databases.
func (p *postgres) Load(ctx context.Context, dump io.Reader, c backup.Content, into string) (notes []string, err error) {
	defer p.made.explain(into, &err)
	p.loaded = map[string]pgDatabase{}
	if head := bufio.NewReader(dump); isBundle(head) {
		notes, err = p.loadBundle(ctx, head, c, into)
	} else {
		err = p.loadText(ctx, head, c, into)
	}
	if err == nil && p.swaps(into) {
		err = p.createJournal(ctx, c, into)
	}
	return notes, err
}

func (p *postgres) loadBundle(ctx context.Context, head *bufio.Reader, c backup.Content, into string) (_ []string, err error) {
	if p.Scratch {
		if _, err := p.sql(ctx, "postgres", pgReadOnly); err != nil {
			return nil, fmt.Errorf("prepare the server: %w", err)
		}
	}
	l := pgLoad{p: p, into: map[string]string{}}
	if l.limited, l.jobs, err = p.limitLoad(ctx); err != nil {
		return nil, err
	}
	spaces, err := p.global(ctx, "SELECT json_agg(spcname) FROM pg_tablespace")
	if err == nil {
		err = json.Unmarshal([]byte(spaces), &l.spaces)
	}
	if err != nil {
		return nil, fmt.Errorf("list tablespaces: %w", err)
	}
	for i, d := range c.Databases {
		l.into[url.PathEscape(d.Name)] = p.target(c, i, into)
	}
	err = unbundle(head, func(name string, r io.Reader) error { return l.member(ctx, name, r) })
	if err == nil && len(p.loaded) < len(l.into) {
		err = errTruncated
	}
	for _, name := range slices.Sorted(maps.Keys(l.into)) {
		if err != nil {
			return l.notes, err
		}
		err = p.complete(ctx, l.into[name], p.loaded[l.into[name]], l.jobs)
	}
	return l.notes, err
}

// pgLoad is the state of a Load in progress.
type pgLoad struct {
	p *postgres
	// limited and jobs are the results of limitLoad.
	limited tools
	jobs    int
	// into maps a database's name in the archive to its target name.
	into map[string]string
	// spaces are the tablespaces of the server.
	spaces []string
	notes  []string
}

// member loads one member of the archive. Only members with rows are loaded
// concurrently.
func (l *pgLoad) member(ctx context.Context, name string, r io.Reader) (err error) {
	if name == serverMember {
		l.notes, err = l.p.makeRoles(ctx, r)
		return err
	}
	database, ending := memberOf(strings.TrimSuffix(name, zstEnding))
	into, wanted := l.into[database]
	if !wanted {
		return nil
	}
	args := []string{conn(into), "", ""}
	switch ending {
	case factsEnding:
		var facts pgDatabase
		data, err := readMember(name, r)
		if err == nil {
			err = json.Unmarshal(data, &facts)
		}
		l.p.loaded[into] = l.place(into, facts)
		return err
	case dumpEnding:
		if err := l.p.create(ctx, into, l.p.loaded[into]); err != nil {
			return err
		}
		if err := l.p.prepareExtensions(ctx, into, l.p.loaded[into].Extensions); err != nil {
			return err
		}
	case postEnding:
		// A parallel restore corrupts the catalog of TimescaleDB.
		if !hasExtension(l.p.loaded[into].Extensions, timescale) {
			args = append(args[:1], strconv.Itoa(l.jobs), rand.Text())
		}
	}
	if len(l.p.loaded[into].Tablespaces) == 0 {
		args = append(args, "--no-tablespaces")
	}
	if err := l.limited.feed(ctx, pgRestore, name, r, args...); err != nil {
		return fmt.Errorf("load database %s: %w", into, err)
	}
	return nil
}

// place clears the tablespaces of a database unless the server has all of them,
// so that its objects go to the default tablespace.
func (l *pgLoad) place(into string, d pgDatabase) pgDatabase {
	for _, name := range d.Tablespaces {
		if !slices.Contains(l.spaces, name) {
			l.notes = append(l.notes, fmt.Sprintf("database %s was restored to the default tablespace because tablespace %s does not exist", into, name))
			d.Tablespaces = nil
			break
		}
	}
	return d
}

func (p *postgres) create(ctx context.Context, into string, facts pgDatabase) error {
	if p.Scratch {
		if err := p.replace(ctx, into); err != nil {
			return fmt.Errorf("%w: %s: %w", ErrNotMade, into, err)
		}
	}
	if _, err := p.maintain(ctx, into, facts.create(into)); err != nil {
		return fmt.Errorf("%w: %s: %w", ErrNotMade, into, err)
	}
	p.made.Store(true)
	return nil
}

// replace drops a database that the image of a scratch server created. An
// extension worker, such as pg_cron's, may be connected to it.
func (p *postgres) replace(ctx context.Context, name string) error {
	f, err := p.server(ctx)
	if err != nil {
		return err
	}
	// A template cannot be dropped.
	drop := "UPDATE pg_database SET datistemplate = false WHERE datname = " + quoteText(name) + ";\nDROP DATABASE IF EXISTS " + quoteIdent(name)
	if n, err := strconv.Atoi(major(f.Version)); err == nil && n >= 13 {
		drop += " WITH (FORCE)"
	}
	_, err = p.maintain(ctx, name, drop)
	return err
}

// complete applies the properties that pg_dump does not include to a loaded
// database.
func (p *postgres) complete(ctx context.Context, into string, facts pgDatabase, jobs int) error {
	if err := p.finishExtensions(ctx, into, facts.Extensions); err != nil {
		return err
	}
	if _, err := p.maintain(ctx, into, facts.properties(into)); err != nil {
		return fmt.Errorf("set the owner, grants and settings of database %s: %w", into, err)
	}
	if err := p.analyze(ctx, into, jobs); err != nil {
		return fmt.Errorf("analyze database %s: %w", into, err)
	}
	return nil
}

// makeRoles creates the roles that the server lacks. Existing roles are left
// unchanged.
func (p *postgres) makeRoles(ctx context.Context, r io.Reader) (notes []string, err error) {
	data, err := readMember(serverMember, r)
	var want pgRoles
	if err == nil {
		err = json.Unmarshal(data, &want)
	}
	if err != nil {
		return nil, err
	}
	names, err := p.global(ctx, "SELECT json_agg(rolname) FROM pg_roles")
	var there []string
	if err == nil {
		err = json.Unmarshal([]byte(names), &there)
	}
	if err != nil {
		return nil, fmt.Errorf("list roles: %w", err)
	}
	has := map[string]bool{}
	for _, name := range there {
		has[name] = true
	}
	made := map[string]bool{}
	for i, role := range want.Roles {
		name := role.Row.Name
		if has[name] {
			continue
		}
		made[name] = true
		if p.NoPasswords {
			role.Row.Password = nil
			want.Roles[i] = role
		}
		limited, err := p.makeRole(ctx, want, i)
		if err != nil {
			return nil, fmt.Errorf("create role %s: %w", name, err)
		}
		if limited != nil {
			notes = append(notes, fmt.Sprintf("role %s was created without its password and attributes: %v", name, limited))
		} else if role.Row.Login && name != pgWALRole && (role.Row.Password == nil || strings.Trim(*role.Row.Password, "*") == "") {
			notes = append(notes, "role "+name+" has no password")
		}
	}
	return append(notes, grantRoles(ctx, p, want, made)...), nil
}

// grantRoles gives new roles their memberships and their grants on settings. A
// new server also gets the settings that apply to all roles.
func grantRoles(ctx context.Context, p *postgres, want pgRoles, made map[string]bool) (notes []string) {
	for _, m := range want.Members {
		if !made[m.Member] && !made[m.Role] {
			continue
		}
		var err error
		for _, grant := range m.grants() {
			if _, err = p.global(ctx, grant); err == nil {
				break
			}
		}
		if err != nil {
			notes = append(notes, fmt.Sprintf("role %s was not added to %s: %v", m.Member, m.Role, err))
		}
	}
	for _, g := range want.Parameters {
		if !made[g.To] || (g.What != "SET" && g.What != "ALTER SYSTEM") {
			continue
		}
		grant := "GRANT " + g.What + " ON PARAMETER " + quoteIdent(g.Name) + " TO " + quoteIdent(g.To)
		if g.Option {
			grant += " WITH GRANT OPTION"
		}
		if _, err := p.global(ctx, grant); err != nil {
			notes = append(notes, fmt.Sprintf("role %s was not granted access to parameter %s: %v", g.To, g.Name, err))
		}
	}
	if !p.Scratch && !p.Fresh {
		return notes
	}
	for _, c := range want.Settings {
		if _, err := p.global(ctx, "ALTER ROLE ALL"+pgSetting(c)); err != nil {
			notes = append(notes, fmt.Sprintf("setting %s was not applied to all roles: %v", c, err))
		}
	}
	return notes
}

// makeRole creates a role. If the account may not set all of its attributes,
// limited is the reason.
func (p *postgres) makeRole(ctx context.Context, want pgRoles, i int) (limited, err error) {
	role := want.Roles[i]
	name := quoteIdent(role.Row.Name)
	var b strings.Builder
	b.WriteString("BEGIN;\nCREATE ROLE " + name + want.attributes(i) + ";\n")
	if hash := role.Row.Password; hash != nil && strings.Trim(*hash, "*") != "" {
		b.WriteString("ALTER ROLE " + name + " PASSWORD " + quoteText(*hash) + ";\n")
	}
	if role.Comment != "" {
		b.WriteString("COMMENT ON ROLE " + name + " IS " + quoteText(role.Comment) + ";\n")
	}
	for _, c := range role.Config {
		if set := pgSetting(c); set != "" {
			b.WriteString("ALTER ROLE " + name + set)
		}
	}
	b.WriteString("COMMIT;\n")
	if _, limited = p.global(ctx, b.String()); limited == nil {
		return nil, nil
	}
	login := " NOLOGIN"
	if role.Row.Login {
		login = " LOGIN"
	}
	_, err = p.global(ctx, "CREATE ROLE "+name+login)
	return limited, err
}

func (p *postgres) Check(ctx context.Context, c backup.Content, into string) error {
	return p.checkEach(c, into, func(loaded string) (found, string, error) {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		s := p.open(ctx, pgAsk, conn(loaded))
		defer s.close()
		version, err := s.one(ctx, pgStableSettings+"SELECT split_part(current_setting('server_version'), ' ', 1);")
		if err != nil {
			return found{}, "", err
		}
		got, err := pgCount(ctx, s, version, true)
		return got, version, err
	})
}
