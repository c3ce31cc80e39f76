package postgres

import (
	"context"
	"fmt"
	"slices"
	"strings"
)

// Slot is a replication slot.
type Slot struct {
	Name   string
	Active bool
	// Lost reports whether the server has removed WAL that the slot needs. Retained is the
	// amount of WAL that the slot keeps on the disk.
	Lost     bool
	Retained int64
}

// Slots lists the permanent slots of a server.
type Slots []Slot

// Get returns the slot with a name.
func (all Slots) Get(name string) (Slot, bool) {
	at := slices.IndexFunc(all, func(s Slot) bool { return s.Name == name })
	if at < 0 {
		return Slot{}, false
	}
	return all[at], true
}

// Foreign reports whether the user has created one of the slots.
func (all Slots) Foreign() bool {
	return slices.ContainsFunc(all, func(s Slot) bool { return !strings.HasPrefix(s.Name, Prefix) })
}

// Retained returns the amount of WAL that the slots keep on the disk.
func (all Slots) Retained() (most int64) {
	for _, s := range all {
		most = max(most, s.Retained)
	}
	return most
}

// The results of StandbyRetention are retentionMark more than a multiple of retentionStep. The
// setting is copied and restored with the data, and this tells it from a value of the user's.
const (
	retentionStep = 256 << 20
	retentionMark = 251 << 20
)

// StandbyRetention returns how much WAL a standby's slot may retain: about half of space, which is
// the free space plus the WAL that is retained already. It allows max_wal_size, which the server
// needs anyway, if that fits or if space is 0 because it is unknown.
func (s Status) StandbyRetention(space int64) int64 {
	limit := max(space/2, int64(s.MaxWAL))
	if space > 0 {
		// The result is rounded up by less than a step.
		limit = max(0, min(limit, space*3/4-retentionStep))
	}
	return limit - limit%retentionStep + retentionMark
}

// IsStandbyRetention reports whether a value of max_slot_wal_keep_size came from StandbyRetention.
func IsStandbyRetention(limit int64) bool { return limit%retentionStep == retentionMark }

// CreateSlot creates a physical slot unless it exists. The slot retains WAL immediately.
// PostgreSQL restricts the names of slots to letters, digits and underscores, so they need no
// escaping.
func (s *Server) CreateSlot(ctx context.Context, name string) error {
	_, err := s.Query(ctx, queryTimeout, fmt.Sprintf(`SELECT pg_create_physical_replication_slot('%[1]s', true)
WHERE NOT EXISTS (SELECT FROM pg_replication_slots WHERE slot_name = '%[1]s');`, name))
	if err != nil {
		return fmt.Errorf("create replication slot %s: %w", name, err)
	}
	return nil
}

// DropSlot disconnects the client of a slot and drops the slot.
func (s *Server) DropSlot(ctx context.Context, name string) error {
	_, err := s.Query(ctx, queryTimeout, fmt.Sprintf(`DO $$ BEGIN
	FOR attempt IN 1..200 LOOP
		PERFORM pg_terminate_backend(active_pid) FROM pg_replication_slots WHERE slot_name = '%[1]s';
		BEGIN
			PERFORM pg_drop_replication_slot(slot_name) FROM pg_replication_slots WHERE slot_name = '%[1]s';
			RETURN;
		EXCEPTION WHEN object_in_use THEN PERFORM pg_sleep(0.1);
		END;
	END LOOP;
	RAISE 'it is still in use';
END $$;`, name))
	if err != nil {
		return fmt.Errorf("drop replication slot %s: %w", name, err)
	}
	return nil
}

// LimitSlots makes the server itself limit the WAL that slots retain, which also works while
// the daemon is down. A limit of 0 or less removes the setting.
func (s *Server) LimitSlots(ctx context.Context, limit int64) error {
	sql := "ALTER SYSTEM RESET max_slot_wal_keep_size;"
	if limit > 0 {
		sql = fmt.Sprintf("ALTER SYSTEM SET max_slot_wal_keep_size = '%dMB';", limit>>20)
	}
	if _, err := s.Query(ctx, queryTimeout, sql+" SELECT pg_reload_conf();"); err != nil {
		return fmt.Errorf("set max_slot_wal_keep_size: %w", err)
	}
	return nil
}
