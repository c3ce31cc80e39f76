package dump

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"strconv"
	"strings"

	"github.com/supervisord/supervisord/backup"
)

// redis dumps the snapshot that a server sends to its replicas. A restore stores it on
// disk, and the live server then replicates it, which replaces its dataset atomically.
type redis struct{ tools }

func (*redis) Extension() string { return ".rdb" }

// redisDump prints a snapshot. By default, the server first waits five seconds for more replicas, so the script
// turns that wait off until it exits. A server that denies CONFIG still waits.
const redisDump = redisEnv + guard + `
set -- $($client CONFIG GET repl-diskless-sync-delay 2>/dev/null </dev/null)
delay=${2:-}
set_delay() { $client CONFIG SET repl-diskless-sync-delay "$1" >/dev/null 2>&1 </dev/null; }
case $delay in ''|0|*[!0-9]*) ;; *)
	trap 'set_delay "$delay"' EXIT
	trap 'exit 1' HUP INT TERM PIPE
	set_delay 0;;
esac
guard $client --rdb -`

// redisAsk sends one command to the live server.
const redisAsk = redisEnv + `
out=$($client --no-auth-warning "$@") || exit
printf '%s\n' "$out"
case $out in NOAUTH*|WRONGPASS*|NOPERM*|ERR*|LOADING*|BUSY*|"Could not connect"*) printf '%s\n' "$out" >&2; exit 1;; esac
`

func (r *redis) Ready(ctx context.Context) error {
	out, err := r.ask(ctx, redisAsk, "", "PING")
	// An interrupted swap leaves a replica without a primary, which still accepts the commands that repair it.
	if err == nil && out != "PONG" && !strings.HasPrefix(out, "MASTERDOWN") {
		err = fmt.Errorf("unexpected response to PING: %q", out)
	}
	return err
}

func (r *redis) Dump(ctx context.Context, to io.Writer) (backup.Content, error) {
	c := backup.Content{Engine: "redis"}
	before, err := r.ask(ctx, redisAsk, "", "INFO")
	if err != nil {
		return c, fmt.Errorf("query the server: %w", err)
	}
	c.Version = cmp.Or(field(before, "valkey_version"), field(before, "redis_version"))
	c.Left = r.left(ctx)
	functions, err := r.ask(ctx, redisEnv+"$client"+listFunctions, "")
	if err != nil {
		return c, fmt.Errorf("list the functions: %w", err)
	}
	seen := newRDBWatch(to)
	if err = r.run(ctx, redisDump, nil, seen); err == nil {
		err = seen.end()
	}
	if err != nil {
		return c, fmt.Errorf("redis-cli --rdb: %w", err)
	}
	after, err := r.ask(ctx, redisAsk, "", "INFO")
	if err != nil {
		return c, fmt.Errorf("query the server: %w", err)
	}
	if c.Tables, err = keyspace(before); err != nil {
		return c, err
	}
	c.Databases = []backup.Database{{}}
	if unchanged(before, after) {
		c.Databases[0].Objects = map[string]int64{libraries: countLibraries(functions)}
		return c, nil
	}
	// The counts only approximate the snapshot. A restore still proves that it is
	// complete, because the server loads a snapshot entirely or not at all.
	for i := range c.Tables {
		c.Tables[i].Uncounted, c.Tables[i].Expiring = true, c.Tables[i].Rows
	}
	return c, nil
}

// unchanged reports whether nothing was written between two INFO responses. A save
// resets the change counter, and a replica may be resynchronized without counting.
func unchanged(before, after string) bool {
	for _, name := range []string{"run_id", "role", "rdb_changes_since_last_save", "rdb_last_save_time", "rdb_saves", "evicted_keys"} {
		if field(before, name) != field(after, name) {
			return false
		}
	}
	return field(before, "role") == "master"
}

// listFunctions completes a client command. Servers before Redis 7 have no functions.
const listFunctions = ` FUNCTION LIST 2>/dev/null; exit 0`

func countLibraries(functions string) (n int64) {
	for line := range strings.Lines(functions) {
		if strings.TrimSpace(line) == "library_name" {
			n++
		}
	}
	return n
}

const libraries = "libraries of functions"

// leftModule starts the entries of Content.Left that name a module. Stored backups depend on it.
const leftModule = "module "

// left lists the server state that a snapshot omits. Commands that the server
// does not support, or denies to this account, are treated as having nothing to
// report.
func (r *redis) left(ctx context.Context) []string {
	var left []string
	if out, err := r.ask(ctx, redisAsk, "", "ACL", "USERS"); err == nil {
		for name := range strings.Lines(out) {
			if name = strings.TrimSpace(name); name != "default" && name != "" {
				left = append(left, "ACL user "+name+": keep it in the server's configuration")
			}
		}
	}
	if out, err := r.ask(ctx, redisAsk, "", "INFO", "modules"); err == nil {
		for line := range strings.Lines(out) {
			if name, ok := strings.CutPrefix(line, "module:name="); ok {
				name, _, _ = strings.Cut(name, ",")
				if name == "lua" || name == "vectorset" {
					// These modules are built into Valkey 9.1 and Redis 8.
					continue
				}
				left = append(left, leftModule+name+": the target of a restore must load it too")
			}
		}
	}
	return left
}

// field returns the value of the "name:value" line in info.
func field(info, name string) string {
	for line := range strings.Lines(info) {
		if v, ok := strings.CutPrefix(line, name+":"); ok {
			return strings.TrimSpace(v)
		}
	}
	return ""
}

// countedRedis reports whether the snapshot's key count is known. Legacy
// backups have no count if the snapshot contained functions.
func countedRedis(c backup.Content) bool {
	return len(c.Databases) > 0 || (len(c.Tables) > 0 && !c.Tables[0].Uncounted)
}

func compareRedis(c backup.Content, keys, functions string) error {
	if !countedRedis(c) {
		return ErrUncounted
	}
	tables, err := keyspace(keys)
	if err != nil {
		return err
	}
	got := found{tables: tables, objects: map[string]int64{libraries: countLibraries(functions)}}
	return compare(c, "", got, c.Version)
}

// keyspace parses lines such as "db0:keys=3,expires=1,avg_ttl=0".
func keyspace(info string) ([]backup.Table, error) {
	var tables []backup.Table
	for line := range strings.Lines(info) {
		name, rest, ok := strings.Cut(strings.TrimSpace(line), ":keys=")
		if !ok || !strings.HasPrefix(name, "db") {
			continue
		}
		fields := redisFields("keys="+rest, ",")
		var keys, expires, subexpiry int64
		// subexpiry counts hashes with expiring fields, which vanish with their last field.
		for to, text := range map[*int64]string{&keys: fields["keys"], &expires: fields["expires"], &subexpiry: cmp.Or(fields["subexpiry"], fields["keys_with_volatile_items"])} {
			var err error
			if *to, err = strconv.ParseInt(cmp.Or(text, "0"), 10, 64); err != nil {
				return nil, fmt.Errorf("parse key count %q: %w", line, err)
			}
		}
		tables = append(tables, backup.Table{Name: name, Rows: keys, Expiring: min(keys, expires+subexpiry)})
	}
	return tables, nil
}

// redisRights prints what a restore depends on. REPLICAOF without arguments changes
// nothing, but its error shows whether the command is available.
const redisRights = redisEnv + `
$client INFO || exit
command -v "$server" >/dev/null 2>&1 && echo server_binary:1
for tool in cat ln mkdir mv rm sleep sync; do command -v "$tool" >/dev/null 2>&1 || lacks="${lacks:+$lacks, }$tool"; done
echo "lacks:${lacks:-}"
[ -z "${SVD_HOST:-}" ] || echo external:1
echo "replicaof:$($client REPLICAOF 2>&1)"
`

func (r *redis) CheckRestore(ctx context.Context, _ backup.Content) error {
	info, err := r.ask(ctx, redisRights, "")
	if err == nil && field(info, "role") == "" {
		err = fmt.Errorf("unexpected response %.200q", info)
	}
	switch {
	case err != nil:
		return fmt.Errorf("query the server: %w", err)
	case field(info, "external") != "":
		return fmt.Errorf("%w: Redis runs outside the cluster; use --to file:PATH or --to service:NAME", ErrCannotRestore)
	case field(info, "role") != "master":
		return ErrReplica
	case field(info, "cluster_enabled") == "1":
		return fmt.Errorf("%w: Redis Cluster is not supported; use --to file:PATH", ErrCannotRestore)
	case field(info, "server_binary") == "":
		return fmt.Errorf("%w: the image has no redis-server or valkey-server in its PATH; use --to file:PATH", ErrCannotRestore)
	case field(info, "lacks") != "":
		return fmt.Errorf("%w: the image lacks %s in its PATH; use --to file:PATH", ErrCannotRestore, field(info, "lacks"))
	case !strings.Contains(field(info, "replicaof"), "wrong number of arguments"):
		return fmt.Errorf("%w: the REPLICAOF command is disabled; enable it, or use --to file:PATH", ErrCannotRestore)
	}
	_, err = r.fitsTwice(ctx, 0)
	return err
}
