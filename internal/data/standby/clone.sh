# Turns the data directory $DIR into a standby of the primary at $SOURCE. If it has data that
# the primary may lack, this prints "occupied" and changes nothing. With the argument "keep",
# it copies that data to $KEPT and marks it as disposable, and "unkeep" removes a partial copy.
# With "prepare", it stops before any copying, and prints "occupied" or "empty" with the bytes
# to copy. It can be interrupted at any point.
set -eu
export LC_ALL=C

# While $work exists, everything in $DIR is disposable.
work=$DIR/.supervisord-clone
marker=$DIR/supervisord.standby

flush() { sync -f "$1" 2>/dev/null || sync; }

# each DIR COMMAND... runs a command for every entry of a directory that belongs to the database.
each() {
	from=$1; shift
	for entry in "$from"/* "$from"/.[!.]* "$from"/..?*; do
		[ -e "$entry" ] || [ -L "$entry" ] || continue
		case ${entry##*/} in lost+found|.supervisord-clone) ;; *) "$@" "$entry" || return;; esac
	done
}

move_up() { mv "$1" "$DIR/"; }

control() { pg_controldata "$DIR" 2>/dev/null | sed -n "s/^$1: *//p"; }

# reusable succeeds for the old primary of a switch, whose WAL ends where the new one's begins.
reusable() {
	[ -n "$CHECKPOINT" ] && [ ! -d "$work" ] &&
		[ "$(control 'Database system identifier')" = "$SYSTEM" ] && [ "$(control 'Database cluster state')" = 'shut down' ] &&
		[ "$(control 'Latest checkpoint location' | sed 's|/0*\(.\)| \1|')" = "$CHECKPOINT" ]
}

# disposable succeeds if $DIR is empty, or has a partial copy or an earlier standby of the same data.
disposable() {
	[ -d "$work" ] || each "$DIR" false ||
		{ [ -f "$DIR/standby.signal" ] && [ "$(cat "$marker" 2>/dev/null)" = "$SYSTEM $LINEAGE" ]; }
}

discard() {
	mkdir -p "$work"
	flush "$DIR"
	each "$DIR" rm -rf
	rm -rf "$work/data"
}

clone() {
	discard
	pg_basebackup -w -d "$SOURCE" -D "$work/data" -X stream -S "$SLOT" -c fast --no-manifest
	each "$work/data" move_up
}

configure() {
	settings=$DIR/postgresql.auto.conf
	touch "$settings"
	sed -i -E '/^ *(primary_conninfo|primary_slot_name|synchronous_standby_names|wal_retrieve_retry_interval|restore_command|recovery_target[a-z_]*) *=/d' "$settings"
	printf '%s\n' "primary_conninfo = '$CONNINFO'" "primary_slot_name = '$SLOT'" "wal_retrieve_retry_interval = '1s'" >>"$settings"
	# Nothing advances the slots of a former primary, so they would retain all WAL.
	each "$DIR/pg_replslot" rm -rf
	echo "$SYSTEM $LINEAGE" >"$marker"
	touch "$DIR/standby.signal"
	chown -R "$OWNER" "$DIR"
	chmod 700 "$DIR"
	flush "$DIR"
	rm -rf "$work"
	flush "$DIR"
}

if [ "${1:-}" = unkeep ]; then
	[ -d "$work" ] || each "$KEPT" rm -rf
	exit
fi

# Change nothing unless the primary is there to be copied, and has other storage than this host.
running=$(psql -XAtw -d "$SOURCE dbname=postgres" -c "SELECT pg_read_file('postmaster.pid')")
if [ -f "$DIR/postmaster.pid" ] && [ "$(head -n 3 "$DIR/postmaster.pid")" = "$(echo "$running" | head -n 3)" ]; then
	echo "$DIR is on storage that the primary's host shares; the standby needs its own" >&2
	exit 1
fi

if [ "${1:-}" = keep ]; then
	cp -a "$DIR/." "$KEPT/" || { each "$KEPT" rm -rf; exit 1; }
	flush "$KEPT"
	mkdir "$work"
elif reusable; then
	configure
elif [ "${1:-}" = prepare ] && disposable; then
	discard
	size=$(psql -XAtw -d "$SOURCE dbname=postgres" -c "SELECT sum(pg_database_size(oid)) FROM pg_database")
	echo "empty $size"
elif [ "${1:-}" = prepare ]; then
	echo "occupied $(($(du -sk "$DIR" | cut -f 1) * 1024))"
elif disposable; then
	clone
	configure
else
	echo occupied
fi
