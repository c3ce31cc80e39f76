package standby

import (
	"context"
	"fmt"
	"time"

	"github.com/supervisord/supervisord/internal/base/text"
	"github.com/supervisord/supervisord/internal/data/failover"
	"github.com/supervisord/supervisord/internal/data/postgres"
	"github.com/supervisord/supervisord/internal/state"
)

const (
	// queryTimeout limits a query, and startTimeout the first, which waits for Docker to start
	// psql. actionTimeout limits an action. A promotion continues in the server and is requested again.
	queryTimeout  = 15 * time.Second
	startTimeout  = time.Minute
	actionTimeout = 30 * time.Second
	// reserveFor is how long a connection may occupy a WAL sender before it is opened again.
	reserveFor = 30 * time.Second
	// diskEvery is the interval between measurements of a primary's free space.
	diskEvery = time.Minute
)

// observe queries the server that this host has for a pair.
func (w *worker) observe(ctx context.Context, c state.Cluster, p state.Pair) failover.Server {
	i, runs := failover.Instance(c, p, w.Host)
	reserveExpired := w.reserve && time.Since(w.connected) > reserveFor
	if w.server != nil && (!runs || w.server.Container() != i.Container || reserveExpired) {
		w.disconnect()
	}
	if w.checkpointer != nil && (!runs || w.checkpointer.server.Container() != i.Container) {
		w.stopCheckpointer()
	}
	w.collectCheckpoint(ctx, p.Switch.Phase != "")
	if !runs {
		return failover.Server{}
	}
	timeout := queryTimeout
	if w.server == nil {
		w.server = postgres.Connect(ctx, w.Engine, i.Container, portOf(c, i))
		w.connected = time.Now()
		timeout = startTimeout
	}
	query, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	status, err := w.server.Status(query)
	if err != nil {
		w.disconnect()
		return failover.Server{Error: summary(err)}
	}
	w.reserve = status.Reserve
	if !status.Recovery && p.Switch.Phase == "" && time.Since(w.measured) >= diskEvery {
		w.measureDisk(ctx, status)
	}
	return failover.Server{Instance: i.ID, Status: status, WALSpace: w.walSpace.Load()}
}

// measureDisk updates walSpace. Only the first measurement is awaited, because commits may be
// waiting for the worker's next decision.
func (w *worker) measureDisk(ctx context.Context, status postgres.Status) {
	first := w.measured.IsZero()
	server := w.server
	w.measured = time.Now()
	w.measuring.Go(func() {
		free, _, err := server.Disk(ctx, status.Directory)
		if err == nil {
			w.walSpace.Store(max(1, free+status.Slots.Retained()))
		} else if ctx.Err() == nil {
			w.log.WarnContext(ctx, "cannot measure the space for WAL, retrying", "err", err)
		}
	})
	if first {
		w.measuring.Wait()
	}
}

func (w *worker) disconnect() {
	w.server.Close()
	w.server = nil
	w.reserve = false
}

// execute carries out an action on the server that was just observed.
func (w *worker) execute(ctx context.Context, a failover.Action) error {
	ctx, cancel := context.WithTimeout(ctx, actionTimeout)
	defer cancel()
	if a.Kind == failover.Require {
		// A checkpoint that is in progress does not prove that the new setting is in effect.
		w.stopCheckpointer()
	}
	err := execute(ctx, w.server, a)
	if err != nil {
		w.disconnect()
	}
	return err
}

// execute carries out an action. Names consist of failover.Prefix and digits, and so need no
// escaping.
func execute(ctx context.Context, s *postgres.Server, a failover.Action) error {
	const reload = "SELECT pg_reload_conf();"
	var sql string
	switch a.Kind {
	case failover.CreateSlot:
		return s.CreateSlot(ctx, a.Name)
	case failover.DropSlot:
		return s.DropSlot(ctx, a.Name)
	case failover.Require:
		sql = fmt.Sprintf("ALTER SYSTEM SET synchronous_standby_names = '%s';", a.Name) + reload
	case failover.Release:
		sql = "ALTER SYSTEM RESET synchronous_standby_names;" + reload
	case failover.LimitSlots:
		return s.LimitSlots(ctx, a.Bytes)
	case failover.Detach:
		sql = "ALTER SYSTEM SET primary_conninfo = '';" + reload
	case failover.Promote:
		if a.Name != "" {
			if err := s.CreateSlot(ctx, a.Name); err != nil {
				return err
			}
		}
		sql = "ALTER SYSTEM RESET primary_conninfo; ALTER SYSTEM RESET primary_slot_name; ALTER SYSTEM RESET wal_retrieve_retry_interval;" +
			reload + "SELECT pg_promote(true, 10) WHERE pg_is_in_recovery();"
	}
	_, err := s.Query(ctx, actionTimeout, sql)
	return err
}

// summary formats an error for the state.
func summary(err error) string { return text.Error(err, 300) }
