package dump

import (
	"context"
	"fmt"
	"math"
	"strconv"
	"strings"
)

// memoryScript prints the container's memory and swap limits under cgroup v2 or v1, and the host's memory statistics.
const memoryScript = `
[ -n "${SVD_LOCAL:-}" ] || exit 0
for file in /sys/fs/cgroup/memory.max /sys/fs/cgroup/memory/memory.limit_in_bytes; do
	[ ! -r "$file" ] || echo "limit:$(cat "$file")"
done
file=/sys/fs/cgroup/memory.swap.max
[ ! -r $file ] || echo "swap:$(cat $file)"
file=/sys/fs/cgroup/memory/memory.memsw.limit_in_bytes
[ ! -r $file ] || echo "both:$(cat $file)"
[ ! -r /proc/meminfo ] || cat /proc/meminfo
`

// memory describes a server's memory in bytes. A value that is unlimited or unknown is math.MaxInt64.
type memory struct {
	// limit is the container's limit, and available is what the host has left.
	limit, available int64
	// canSwap is set if the container may exceed its limit by using swap space.
	canSwap bool
}

func (t tools) memory(ctx context.Context) (memory, error) {
	out, err := t.ask(ctx, memoryScript, "")
	if err != nil {
		return memory{}, fmt.Errorf("read the memory limit: %w", err)
	}
	return parseMemory(out), nil
}

// parseMemory reads the output of memoryScript.
func parseMemory(out string) memory {
	m := memory{limit: math.MaxInt64, available: math.MaxInt64}
	if limit, err := strconv.ParseInt(field(out, "limit"), 10, 64); err == nil {
		m.limit = limit
	}
	if kib, err := strconv.ParseInt(strings.TrimSuffix(field(out, "MemAvailable"), " kB"), 10, 64); err == nil {
		m.available = kib << 10
	}
	// Cgroup v2 limits the swap alone, and v1 the sum of memory and swap.
	free, both := field(out, "SwapFree"), field(out, "both")
	m.canSwap = free != "" && free != "0 kB" && field(out, "swap") != "0" && (both == "" || both != field(out, "limit"))
	return m
}

// budget returns the memory that a load may use: half of what a server of the given size leaves free.
func (m memory) budget(server int64) int64 { return min(m.limit-server, m.available) / 2 }

const pgMemorySettings = `SELECT json_build_object('version', current_setting('server_version_num')::int,
	'buffers', (SELECT setting::bigint * current_setting('block_size')::int FROM pg_settings WHERE name = 'shared_buffers'),
	'connections', (SELECT least(current_setting('max_connections')::int - current_setting('superuser_reserved_connections')::int
		- (SELECT count(datid) FROM pg_stat_activity), nullif(rolconnlimit, -1) - (SELECT count(*) FROM pg_stat_activity WHERE usename = rolname))
		FROM pg_roles WHERE rolname = session_user),
	'build', (SELECT setting::bigint * 1024 FROM pg_settings WHERE name = 'maintenance_work_mem'));`

// pgMemory is the result of pgMemorySettings. Sizes are in bytes. Connections counts those that the account may still open.
type pgMemory struct{ Version, Buffers, Build, Connections int64 }

// limitLoad returns the tools for a load, and the number of indexes to build or tables to analyze concurrently.
func (p *postgres) limitLoad(ctx context.Context) (t tools, jobs int, err error) {
	out, err := p.global(ctx, pgMemorySettings)
	if err != nil {
		return t, 0, fmt.Errorf("query the memory settings: %w", err)
	}
	settings, err := decode[pgMemory]([]string{out})
	if err != nil {
		return t, 0, err
	}
	m, err := p.memory(ctx)
	if err != nil {
		return t, 0, err
	}
	t = p.tools
	// Half of the free connections are left to the application.
	t.pgOptions, jobs = settings[0].within(m, min(p.loadJobs(), int(settings[0].Connections/2)))
	return t, jobs, nil
}

// within returns the session options and the number of jobs with which a load fits into memory.
//
// The server's own parallel workers are off. They allocate up to maintenance_work_mem in /dev/shm, which
// Docker limits to 64 MB and which the application's queries need.
func (s pgMemory) within(m memory, mostJobs int) (options string, jobs int) {
	const sessionOverhead, leastBuild = 16 << 20, 4 << 20
	budget := m.budget(s.Buffers)
	build := min(s.Build, max(budget-sessionOverhead, leastBuild))
	options = fmt.Sprintf("-c maintenance_work_mem=%dkB -c max_parallel_workers_per_gather=0", build>>10)
	if s.Version >= 110000 {
		options += " -c max_parallel_maintenance_workers=0"
	}
	return options, int(max(1, min(int64(mostJobs), budget/(build+sessionOverhead))))
}
