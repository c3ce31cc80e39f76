package dump

import (
	"context"
	"fmt"
)

const pgMemorySettings = `SELECT json_build_object('version', current_setting('server_version_num')::int,
	'buffers', (SELECT setting::bigint * current_setting('block_size')::int FROM pg_settings WHERE name = 'shared_buffers'),
	'build', (SELECT setting::bigint * 1024 FROM pg_settings WHERE name = 'maintenance_work_mem'));`

// pgMemory is the result of pgMemorySettings. Sizes are in bytes.
type pgMemory struct{ Version, Buffers, Build int64 }

// limitLoad returns the tools for a load, and the number of indexes to build concurrently.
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
	t.pgOptions, jobs = settings[0].within(m, p.loadJobs())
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
