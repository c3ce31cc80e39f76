package dump

import (
	"context"
	"errors"
	"io"
	"strings"

	"github.com/supervisord/supervisord/backup"
)

// Scripts run in whatever shell an image has.

// guard runs a command so that it ends when the caller is gone: the caller
// holds standard input open and writes nothing to it. The engine's exec cannot
// be ended in any other way, and a dump that nobody reads would hold its
// snapshot of the database.
//
// It waits for all that it has started. What is left behind becomes a child of
// the container's first process, the database: PostgreSQL before 18 takes an
// unknown child that a signal has ended for one of its own that crashed, and
// ends all connections.
const guard = `
nice=
if [ -n "${SVD_NICE:-}" ]; then
	command -v nice >/dev/null 2>&1 && nice="nice -n 19"
	command -v ionice >/dev/null 2>&1 && nice="$nice ionice -c 3"
fi
guard() {
	exec 9<&0
	$nice "$@" </dev/null 9<&- &
	tool=$!
	( read -r line <&9; kill "$tool" 2>/dev/null ) >/dev/null 2>&1 7>&- 8>&- &
	watch=$!
	wait "$tool"
	code=$?
	kill "$watch" 2>/dev/null
	wait "$watch" 2>/dev/null
	return "$code"
}
`

// piped runs one function of a script with its output going to another, and fails
// where one of them does: sh knows only the end of the last. The first one gets the
// further arguments.
const piped = `
piped() {
	from=$1 to=$2; shift 2
	exec 8>&1
	failed=$( { { "$from" "$@" || echo "$?" >&7; } 8>&- | "$to" >&8 || echo "$?" >&7; } 7>&1 )
	for code in $failed; do return "$code"; done
}
zstd=; command -v zstd >/dev/null 2>&1 && zstd=yes
`

// squeezed prints what the function dump does, compressed where there is zstd, as
// in the databases' own images: the engine's stream out of a container is slower
// than a dump.
//
// Waking threads costs more here than compressing. So zstd uses one thread, if its release
// has the options, and stdbuf makes few large writes of many small ones: each write of
// zstd wakes the shim, the engine and the daemon.
const squeezed = piped + `
stdbuf=; stdbuf -o1M sh -c : 2>/dev/null && stdbuf=yes
squeeze() {
	options=
	for option in --single-thread --no-asyncio; do
		zstd "$option" -V </dev/null >/dev/null 2>&1 && options="$options $option"
	done
	$nice ${stdbuf:+stdbuf -o1M} zstd -q -1 -c $options
}
squeezed() { if [ -n "$zstd" ]; then piped dump squeeze "$@"; else dump "$@"; fi; }
`

// plain runs the function load with standard input, which it decompresses where
// SVD_ZSTD says so.
const plain = piped + `
unpack() { zstd -q -d -c; }
plain() { if [ -n "${SVD_ZSTD:-}" ]; then piped unpack load; else load; fi; }
`

// feed runs a script that reads a member of a dump, with plain. What is compressed
// is decompressed there if there is zstd, and here otherwise.
func (t tools) feed(ctx context.Context, script, member string, r io.Reader, args ...string) error {
	if strings.HasSuffix(member, zstEnding) {
		if _, err := t.ask(ctx, "command -v zstd", ""); err == nil {
			t.compressed = true
		} else if _, missing := errors.AsType[*ToolError](err); !missing {
			return err
		} else {
			text, end, err := backup.Decompress(r)
			if err != nil {
				return err
			}
			defer end()
			r = text
		}
	}
	return t.run(ctx, script, r, nil, args...)
}

// secret sets a variable from the first of others that is there, or from the
// file that NAME_FILE names, as the databases' images read them.
const secret = `
first() {
	for name in "$@"; do
		eval "value=\${$name:-}; file=\${${name}_FILE:-}"
		if [ -n "$value" ]; then printf %s "$value"; return; fi
		if [ -n "$file" ] && [ -r "$file" ]; then cat "$file"; return; fi
	done
}
`
