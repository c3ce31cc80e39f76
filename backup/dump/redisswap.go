package dump

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/supervisord/supervisord/backup"
)

// redisRelay defines the function offer, which makes the live server replicate the snapshot.
//
// A running Redis accepts a snapshot only from a primary, and a primary that held the data would double the
// container's memory. So the primary is an empty relay. It saves its own snapshot slowly ($1 microseconds), offer
// replaces that temporary file with a link to the restored snapshot, and the relay renames and sends the link.
//
// The relay must never send its own snapshot. A directory blocks the rename until the file is replaced, and
// by then no further synchronization is allowed. If offer is too slow, nothing is sent.
const redisRelay = `
follow() {
	# The server presents this password to whatever it replicates.
	wanted=$(setting masterauth)
	[ -z "$wanted" ] || printf %s "$wanted" | side -x CONFIG SET requirepass >/dev/null
	side_auth=$wanted
	out=$($client REPLICAOF 127.0.0.1 "$side_port")
	[ "$out" = OK ] || fail "$out"
}
saving() { for temporary in "$dir"/side/temp-*.rdb; do [ -f "$temporary" ] && return; done; return 1; }
offer() {
	case $($server --version) in Redis*" v="[2-5].*)
		# These versions can neither delay a save nor deny a command.
		shift
		start_side dump.rdb "$@" && follow
		return;;
	esac
	start_side '' --repl-diskless-sync no --rdb-key-save-delay "$1"
	mkdir "$dir/side/dump.rdb" && [ "$(side SET delay 1)" = OK ] || fail "cannot prepare the temporary server"
	follow
	polls=0
	until saving; do
		[ $((polls += 1)) -lt 300 ] || return 1
		# On a busy host, the save can end between two polls.
		[ $((polls % 20)) != 0 ] || case $(side INFO persistence) in *rdb_last_bgsave_status:err*) return 1;; esac
		sleep 0.05
	done
	[ "$(side ACL SETUSER default -sync -psync)" = OK ] && saving && ln -sf ../dump.rdb "$temporary" && rm -r "$dir/side/dump.rdb"
}
received() {
	idle=0
	while [ "$idle" -lt 30 ]; do
		case $($client INFO) in
		*master_link_status:up*) return;;
		*loading:1*) : >"$dir/touched";;
		*master_sync_in_progress:1*) ;;
		*role:slave*) case $(side INFO replication) in *connected_slaves:1*) ;; *) idle=$((idle + 1));; esac;;
		*) exit 1;;
		esac
		sleep 0.1
	done
	return 1
}
`

// redisSwap replaces the live data and prints its counts. The server keeps its old data until it has received
// the entire snapshot. As a replica it rejects writes, so none is lost before the file "swapped" exists. The file
// "touched" records that the old data may be gone. The arguments after $1 are options for a temporary server.
const redisSwap = redisSide + redisRelay + `
shift
fail() {
	echo "$1" >&2
	[ ! -e "$dir/touched" ] && promote && exit ` + redisUnchanged + `
	exit 1
}
[ -e "$dir/counts" ] || fail "` + noCopy + `"
while running script; do sleep 0.1; done
record script $$
await_live
if [ -s "$dir/swapped" ]; then promote && stop side && cat "$dir/swapped"; exit; fi
[ -s "$dir/dump.rdb" ] || fail "` + noCopy + `"
following || case $($client INFO replication) in *role:master*) ;; *) fail "the server is a replica";; esac
[ ! -e "$dir/started" ] || : >"$dir/touched"
rm -f "$dir/reserve"

# Both settings would hold the old and the new data in memory together.
diskless=$(setting repl-diskless-load) lazy=$(setting replica-lazy-flush)
configure() { $client CONFIG SET repl-diskless-load "$1"; $client CONFIG SET replica-lazy-flush "$2"; } >/dev/null 2>&1
trap 'promote; stop side; configure "$diskless" "$lazy"' EXIT
trap 'exit 1' HUP INT TERM PIPE
configure disabled no
: >"$dir/started"
for delay in 300000 2000000 10000000 ''; do
	[ -n "$delay" ] || { rm "$dir/started"; fail "the server did not replicate the restored data; see its log"; }
	offer "$delay" "$@" && received && break
done
: >"$dir/touched"

# Until the append-only file is rewritten, a restart brings back the old data.
while :; do
	case $($client INFO persistence) in
	*aof_enabled:0*) break;;
	*aof_rewrite_in_progress:1*) ;;
	*aof_last_bgrewrite_status:err*) fail "the server cannot rewrite its append-only file; see its log";;
	*aof_rewrite_scheduled:1*) ;;
	*aof_enabled:1*) break;;
	*) exit 1;;
	esac
	sleep 0.1
done
counts $client >"$dir/result" && following && flush "$dir/result" && mv "$dir/result" "$dir/swapped" && flush "$dir" || exit 1
promote && cat "$dir/swapped"
`

// redisUnchanged is the exit code of redisSwap if it fails with the old data in use.
const redisUnchanged = "3"

func (r *redis) Swap(ctx context.Context, into string, c backup.Content) (string, error) {
	out, err := r.ask(ctx, redisSwap, "", append([]string{into}, r.modules(ctx)...)...)
	if tool, ok := errors.AsType[*ToolError](err); ok && fmt.Sprint(tool.Code) == redisUnchanged {
		return "", fmt.Errorf("switch to the restored data: %w", err)
	}
	if err != nil {
		return "", unfinished(err)
	}
	report := "the previous data was replaced and is available only from its backups"
	keys, functions, _ := strings.Cut(out, redisSeparator)
	if err := compareRedis(c, keys, functions); err != nil && !errors.Is(err, ErrUncounted) {
		// The server has loaded the entire snapshot, so another attempt would have the same result.
		report += "; " + err.Error()
		if r.Strict {
			return report, fmt.Errorf("%w: %w", ErrIncomplete, err)
		}
	}
	return report, nil
}

const redisDrop = redisSide + `
[ -d "$dir" ] || exit 0
stop script
promote || fail "the server is still a replica of the temporary server"
stop side
rm -rf "$dir"
`

func (r *redis) Drop(ctx context.Context, into string) error {
	if !strings.HasPrefix(into, RestorePrefix) {
		// Load accepts no other name, and the directory may be the server's own.
		return nil
	}
	if _, err := r.ask(ctx, redisDrop, "", into); err != nil {
		return fmt.Errorf("remove the restored snapshot: %w", err)
	}
	return nil
}
