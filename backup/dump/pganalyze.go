package dump

import (
	"cmp"
	"context"
	"fmt"
	"sync"
)

// pgAnalyze analyzes the tables whose position is %[2]d modulo %[1]d. Partitions are analyzed with their parent.
// Statistics need not survive a crash, so their commits do not wait for the disk.
const pgAnalyze = `SET synchronous_commit = off;
SELECT 'ANALYZE ' || name FROM (SELECT c.oid::regclass AS name, row_number() OVER (ORDER BY c.oid) AS n FROM pg_class c
	WHERE relkind IN ('r', 'm', 'p') AND relpersistence <> 't' AND has_schema_privilege(relnamespace, 'USAGE')
	AND to_json(c) ->> 'relispartition' IS DISTINCT FROM 'true') t WHERE n %% %[1]d = %[2]d
\gexec
`

// analyze collects the planner's statistics for a database, on up to the given number of connections.
func (p *postgres) analyze(ctx context.Context, database string, jobs int) error {
	errs := make([]error, jobs)
	share := func(n int) { _, errs[n] = p.sql(ctx, database, fmt.Sprintf(pgAnalyze, jobs, n)) }
	var all sync.WaitGroup
	for n := range jobs {
		all.Go(func() { share(n) })
	}
	all.Wait()
	for n := range jobs {
		// The database may have its own connection limit.
		if connectFailed(errs[n]) {
			share(n)
		}
	}
	return cmp.Or(errs...)
}
