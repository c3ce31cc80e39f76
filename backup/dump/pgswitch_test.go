package dump_test

import (
	"errors"
	"fmt"
	"syscall"
	"testing"

	"github.com/supervisord/supervisord/backup/dump"
	"github.com/supervisord/supervisord/backup/dump/dbtest"
)

func TestSwitchLossesOfRealPostgres(t *testing.T) {
	db := dbtest.Postgres(t, "max_connections=50")
	sql := func(text string) { db.Must(text, "psql", "-X", "-v", "ON_ERROR_STOP=1", "-d", "shop") }
	m := monitorOf(t, dump.Options{Engine: "postgres"}, db.Env)
	expect := func(want string) {
		t.Helper()
		dbtest.Until(t, want, func() error {
			got, err := m.SwitchLosses(t.Context())
			if fmt.Sprint(got) != want {
				return errors.Join(fmt.Errorf("got %v", got), err)
			}
			return err
		})
	}
	sql(`CREATE TABLE orders (id serial); SELECT pg_create_physical_replication_slot('supervisord_standby_1');`)
	expect("[]")
	sql(`CREATE UNLOGGED TABLE "Cache" (id serial PRIMARY KEY, body text); CREATE UNLOGGED SEQUENCE tickets;
		SELECT pg_create_physical_replication_slot('reports');`)
	expect(`[{replication_slot reports} {unlogged_table shop.public."Cache"} {unlogged_sequence shop.public.tickets}]`)

	db.End(syscall.SIGINT)
	db.Run("touch", db.Dir+"/data/standby.signal")
	db.Start()
	expect("[]")
	sql(`ALTER SYSTEM SET shared_buffers = '20MB'; ALTER SYSTEM SET max_connections = 60; SELECT pg_reload_conf();`)
	expect("[{pending_setting shared_buffers}]")
}
