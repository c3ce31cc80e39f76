package dump

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/supervisord/supervisord/internal/base/ctxtime"
)

const (
	// blockersEvery is how long a swap waits for a lock before sessions are closed, and the interval between attempts.
	blockersEvery = time.Second
	// idleBlockersAfter is the number of attempts after which idle sessions are closed too, which may hold LOCK TABLES.
	idleBlockersAfter = 2
	// unknownBlockersAfter is the number after which the transactions of sessions without a default database follow.
	unknownBlockersAfter = 4
	maxNamedBlockers     = 10
)

// closeBlockers closes the sessions that keep the swap of a restore waiting for a lock, until stop is called. All
// other queries would queue behind the swap. stop returns notes that name those sessions.
func (m *mysql) closeBlockers(ctx context.Context, into string, moves []myMove) (stop func() []string) {
	ctx, cancel := context.WithCancel(ctx)
	var closed []string
	var failure error
	var closer sync.WaitGroup
	closer.Go(func() {
		// The swap's client holds the lock of the claim.
		outside := &mysql{tools: m.tools}
		for attempt := 0; ctxtime.Sleep(ctx, blockersEvery) == nil; attempt++ {
			blockers, err := outside.myRows[[3]string](ctx, myBlockers(into, moves, attempt))
			for _, b := range blockers {
				// The swap may finish before the response arrives.
				if _, killErr := outside.sql(context.WithoutCancel(ctx), "", "KILL "+b[0]+";"); killErr == nil {
					closed = append(closed, fmt.Sprintf("%s (%s@%s)", b[0], b[1], b[2]))
				} else if myErrorCode(killErr) != myUnknownSession {
					err = killErr
				}
			}
			if err != nil && ctx.Err() == nil {
				failure = err
			}
		}
	})
	return func() (notes []string) {
		cancel()
		closer.Wait()
		if len(closed) > maxNamedBlockers {
			closed = append(closed[:maxNamedBlockers], fmt.Sprintf("%d more", len(closed)-maxNamedBlockers))
		}
		if len(closed) > 0 {
			notes = append(notes, "closed the sessions that held up the swap: "+strings.Join(closed, ", "))
		}
		if failure != nil {
			notes = append(notes, fmt.Sprintf("cannot close the sessions that hold up the swap: %v", withoutStatement(failure)))
		}
		return notes
	}
}

// myBlockers returns a query for the ID, user and host of the sessions that may hold a lock that the swap waits for.
// The server does not report the owner of a metadata lock by default. Sessions with another default database are never included.
func myBlockers(into string, moves []myMove, attempt int) string {
	var live []string
	for _, move := range moves {
		live = append(live, quoteMy(move.Live))
	}
	const (
		waits         = "IFNULL(STATE, '') LIKE 'Waiting for %lock'"
		inTransaction = "ID IN (SELECT trx_mysql_thread_id FROM information_schema.INNODB_TRX)"
	)
	return fmt.Sprintf(`SELECT COUNT(*) INTO @blocked FROM information_schema.PROCESSLIST WHERE ID = IS_USED_LOCK(%[1]s) AND %[2]s;
SELECT JSON_ARRAY(CONCAT(ID), USER, HOST) FROM information_schema.PROCESSLIST
WHERE @blocked AND ID NOT IN (CONNECTION_ID(), IS_USED_LOCK(%[1]s)) AND NOT %[2]s
	AND COMMAND IN ('Sleep', 'Query', 'Execute', 'Fetch') AND USER NOT IN ('system user', 'event_scheduler')
	AND (DB IN (%[4]s) AND (%[5]t OR COMMAND <> 'Sleep' OR %[3]s) OR %[6]t AND DB IS NULL AND %[3]s);`,
		myClaimName(into), waits, inTransaction, strings.Join(live, ", "), attempt >= idleBlockersAfter, attempt >= unknownBlockersAfter)
}
