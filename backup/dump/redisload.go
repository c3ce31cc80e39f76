package dump

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/supervisord/supervisord/backup"
)

// redisStore stores the snapshot.
const redisStore = redisSide + `mkdir "$dir" && cd "$dir" && cat >dump.rdb`

// redisTry loads the snapshot into a temporary server, stores the counts and stops that server. If there is a sample
// on standard input, it loads the sample instead and stores no counts. The arguments after $1 are server options.
//
// It also reserves the disk space for the files that the live server writes during the swap.
const redisTry = redisSide + `
shift
cd "$dir" && record script $$ && cat >sample.rdb || exit
trap 'stop side' EXIT
trap 'exit 1' HUP INT TERM PIPE
if [ -s sample.rdb ]; then
	start_side sample.rdb "$@" && : >result || exit
else
	start_side dump.rdb "$@" && counts side >result || exit
fi
stop side
reserve() { cat dump.rdb | cat >>reserve; } # The pipe prevents a copy that shares its blocks.
reserve || exit
case $($client INFO persistence) in *aof_enabled:1*) reserve || exit;; esac
flush dump.rdb result && mv result counts && flush . ..
`

// Load stores the snapshot and verifies its checksum. If there is enough memory, it also loads the snapshot
// into a temporary server. Otherwise it verifies that the server supports the snapshot's format and databases.
func (r *redis) Load(ctx context.Context, dump io.Reader, c backup.Content, into string) ([]string, error) {
	if !strings.HasPrefix(into, RestorePrefix) {
		return nil, fmt.Errorf("%w: Redis has no named databases; restore in place, to a file or to another service", ErrNotMade)
	}
	snapshot := bufio.NewReader(dump)
	head, err := snapshot.Peek(rdbHead)
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, fmt.Errorf("read the snapshot: %w", err)
	}
	head = bytes.Clone(head)
	seen := newRDBWatch(io.Discard)
	if err := r.run(ctx, redisStore, io.TeeReader(snapshot, seen), nil, into); err != nil {
		return nil, fmt.Errorf("store the snapshot: %w", err)
	}
	if seen.end() != nil {
		return nil, fmt.Errorf("%w: the snapshot is truncated or has a wrong checksum", ErrMismatch)
	}
	twice, err := r.fitsTwice(ctx, rdbMemory(head))
	if err != nil {
		return nil, err
	}
	var sample []byte
	if !twice {
		if err := r.hasModules(ctx, c); err != nil {
			return nil, err
		}
		sample = rdbSample(head, c.Tables)
	}
	if err := r.run(ctx, redisTry, bytes.NewReader(sample), nil, append([]string{into}, r.modules(ctx)...)...); err != nil {
		return nil, fmt.Errorf("load the snapshot into a temporary server: %w", err)
	}
	return nil, nil
}

// emptyServer is the memory of a server without keys.
const emptyServer = 8 << 20

// swapMemory returns the memory limit that a swap needs for data of a size. The relay runs in the same container,
// and the allocator needs a few percent. With less, the kernel kills the relay or the server.
func swapMemory(data int64) int64 { return data + data/12 + emptyServer }

// fitsTwice reports whether data that needs the given memory fits alongside the live data. It fails if the data
// would not even fit alone.
func (r *redis) fitsTwice(ctx context.Context, need int64) (bool, error) {
	m, err := r.memory(ctx)
	if err != nil {
		return false, err
	}
	info, err := r.ask(ctx, redisAsk, "", "INFO", "memory")
	if err != nil {
		return false, fmt.Errorf("query the server: %w", err)
	}
	used, usedErr := strconv.ParseInt(field(info, "used_memory"), 10, 64)
	resident, residentErr := strconv.ParseInt(field(info, "used_memory_rss"), 10, 64)
	if err := errors.Join(usedErr, residentErr); err != nil {
		return false, fmt.Errorf("parse the memory usage: %w", err)
	}
	live := max(used, resident)
	if peak := swapMemory(max(need, used)); peak > m.limit && !m.canSwap {
		return false, fmt.Errorf("%w: the swap needs %d MiB of memory, but the limit is %d MiB; raise mem_limit", ErrCannotRestore, peak>>20+1, m.limit>>20)
	}
	// With swap space, a server may hold more than its limit.
	if need > max(m.limit, live) {
		return false, fmt.Errorf("%w: the data needs %d MiB of memory, but the limit is %d MiB; raise mem_limit", ErrCannotRestore, need>>20, m.limit>>20)
	}
	return need+emptyServer <= m.budget(live), nil
}

// hasModules checks that the server has the modules of the server that was backed up.
func (r *redis) hasModules(ctx context.Context, c backup.Content) error {
	here := r.left(ctx)
	for _, entry := range c.Left {
		module, _, _ := strings.Cut(entry, ":")
		if strings.HasPrefix(module, leftModule) && !slices.ContainsFunc(here, func(e string) bool { return strings.HasPrefix(e, module+":") }) {
			return fmt.Errorf("%w: the server must load %s", ErrCannotRestore, module)
		}
	}
	return nil
}

// modules returns the options that load the live server's modules.
func (r *redis) modules(ctx context.Context) []string {
	list, err := r.ask(ctx, redisAsk, "", "MODULE", "LIST")
	if err != nil {
		// A server that rejects the command has no modules that could be loaded here.
		return nil
	}
	return moduleOptions(list)
}

func (r *redis) Check(ctx context.Context, c backup.Content, into string) error {
	if !countedRedis(c) {
		return ErrUncounted
	}
	out, err := r.ask(ctx, redisSide+`cat "$dir/counts"`, "", into)
	if err != nil {
		return fmt.Errorf("read the key counts: %w", err)
	}
	keys, functions, counted := strings.Cut(out, redisSeparator)
	if !counted {
		// Load has verified the checksum, and Swap compares the counts.
		return nil
	}
	return compareRedis(c, keys, functions)
}

// moduleOptions converts the output of MODULE LIST into the options that load the same
// modules. Built-in modules have no absolute path.
func moduleOptions(list string) (options []string) {
	for _, module := range strings.Split("\n"+list+"\n", "\nname\n")[1:] {
		_, rest, _ := strings.Cut(module, "\npath\n")
		path, args, _ := strings.Cut(rest, "\nargs")
		if !strings.HasPrefix(path, "/") {
			continue
		}
		options = append(options, "--loadmodule", path)
		for arg := range strings.SplitSeq(args, "\n") {
			if arg != "" {
				options = append(options, arg)
			}
		}
	}
	return options
}
