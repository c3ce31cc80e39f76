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
for file in /sys/fs/cgroup/memory.swap.max /sys/fs/cgroup/memory/memory.memsw.limit_in_bytes; do
	[ ! -r "$file" ] || echo "swap:$(cat "$file")"
done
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
	m := memory{limit: math.MaxInt64, available: math.MaxInt64}
	out, err := t.ask(ctx, memoryScript, "")
	if err != nil {
		return m, fmt.Errorf("read the memory limit: %w", err)
	}
	if limit, err := strconv.ParseInt(field(out, "limit"), 10, 64); err == nil {
		m.limit = limit
	}
	if kib, err := strconv.ParseInt(strings.TrimSuffix(field(out, "MemAvailable"), " kB"), 10, 64); err == nil {
		m.available = kib << 10
	}
	// Under cgroup v1, the swap limit includes the memory.
	swap, free := field(out, "swap"), field(out, "SwapFree")
	m.canSwap = free != "" && free != "0 kB" && swap != "0" && swap != field(out, "limit")
	return m, nil
}

// budget returns the memory that a load may use: half of what a server of the given size leaves free.
func (m memory) budget(server int64) int64 { return min(m.limit-server, m.available) / 2 }
