package dump

// redisSide locates the directory of restore $1, next to the live server's data, and defines the functions
// that run a temporary server in it.
const redisSide = redisEnv + `
umask 077
fail() { echo "$1" >&2; exit 1; }
second() { read -r _; IFS= read -r value; printf %s "$value"; }
setting() { $client CONFIG GET "$1" </dev/null | second; }
base=$($client CONFIG GET dir </dev/null) || exit 1
case $base in LOADING*|BUSY*) fail "$base";; esac
base=$(printf '%s\n' "$base" | second)
case $base in /*) [ -w "$base" ] || base=${TMPDIR:-/tmp};; *) base=${TMPDIR:-/tmp};; esac
dir=$base/$1
flush() { sync "$@" 2>/dev/null || sync; }
counts() { "$@" INFO keyspace && echo '` + redisSeparator + `' && { "$@" FUNCTION LIST 2>/dev/null || :; }; }

# A process is recorded with its start time, because a restarted container reuses process IDs.
started() { read -r stat <"/proc/$1/stat" && set -- ${stat##*) } && [ "$1" != Z ] && echo "${20}"; } 2>/dev/null
record() { echo "$2 $(started "$2")" >"$dir/$1.pid"; }
running() { [ -s "$dir/$1.pid" ] && read -r pid since <"$dir/$1.pid" && [ -n "$since" ] && [ "$(started "$pid")" = "$since" ]; }
stop() { if running "$1"; then kill -9 "$pid"; wait "$pid"; fi 2>/dev/null; return 0; }

await_live() { while :; do case $($client PING 2>&1) in *LOADING*) sleep 0.1;; *) return;; esac; done; }
# following succeeds if the live server is a replica of a temporary server.
following() {
	set -- $($client ROLE)
	[ "${1:-} ${2:-}" = "slave 127.0.0.1" ] && [ -e "$dir/port.$3" ]
}
promote() {
	await_live
	! following || [ "$($client REPLICAOF NO ONE)" = OK ]
}

side_auth=
side() (
	unset REDISCLI_AUTH
	[ -z "$side_auth" ] || export REDISCLI_AUTH="$side_auth"
	exec $program -h 127.0.0.1 -p "$side_port" "$@"
)
# start_side SNAPSHOT OPTION... waits until a temporary server has loaded the snapshot, if one is named.
start_side() {
	snapshot=$1 side_auth= side_port=$((20000 + $$ % 10000)); shift
	databases=$(setting databases)
	case $databases in ''|*[!0-9]*) databases=16;; esac
	for try in 1 2 3 4 5; do
		stop side
		# The live server may still be connecting to an earlier port.
		while [ -e "$dir/port.$side_port" ]; do side_port=$((side_port + 7)); done
		rm -rf "$dir/side" && mkdir "$dir/side" && echo "$side_port" >"$dir/side/port" && : >"$dir/port.$side_port" || fail "cannot write to $dir"
		[ -z "$snapshot" ] || ln -s "../$snapshot" "$dir/side/dump.rdb" || fail "cannot write to $dir"
		(
			# If memory runs out, the kernel must not choose the live server.
			echo 1000 >/proc/self/oom_score_adj
			exec $server --port "$side_port" --bind 127.0.0.1 --dir "$dir/side" --dbfilename dump.rdb --save '' --appendonly no --databases "$databases" "$@"
		) </dev/null >"$dir/log" 2>&1 &
		record side $! || { kill -9 $!; fail "cannot write to $dir"; }
		while running side; do
			case $(side INFO 2>/dev/null) in *process_id:$pid[!0-9]*[!_]loading:0*) return;; esac
			sleep 0.05
		done
		case $(cat "$dir/log") in *" in use"*) ;; *) break;; esac
	done
	fail "the temporary server exited: $(cat "$dir/log")"
}
`

// redisSeparator separates the key counts from the functions in the output of counts.
const redisSeparator = "-- functions --"
