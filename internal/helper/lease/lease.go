// Package lease closes a PostgreSQL primary to its clients unless its standby has recently
// confirmed a commit.
//
// Synchronous replication already keeps a replaced primary from acknowledging ordinary
// commits. The lease also stops reads, commits whose wait is canceled, and sessions that
// turn synchronous_commit off.
//
// A keeper runs in the primary's network namespace. Its packet filter drops the traffic of
// the database's port unless a set has an element that the kernel expires. The keeper commits
// an empty WAL message at short intervals, and renews the element from the time at which it
// sent a commit that was acknowledged. A standby that stops replicating therefore knows that
// the primary is closed Duration later, whatever has happened to the keeper or the daemons.
package lease

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"time"

	"github.com/jackc/pgx/v5/pgproto3"

	"github.com/supervisord/supervisord/internal/base/ctxtime"
	"github.com/supervisord/supervisord/internal/base/durable"
)

const (
	// Duration is how long a lease lasts. Keepers outlive upgrades, so it must never shrink.
	Duration = 6 * time.Second
	// renewEvery is the interval between commits.
	renewEvery = 1500 * time.Millisecond
	// pollEvery is the interval between reads of the configuration, and between attempts to connect.
	pollEvery = 250 * time.Millisecond
	// connectTimeout limits the start of a session. A commit may wait indefinitely.
	connectTimeout = 10 * time.Second
	configFile     = "lease.json"
)

// Config is a keeper's configuration. The zero Config opens the database unconditionally.
type Config struct {
	// Name is the application name of the keeper's session. The session exists only while
	// the packet filter does.
	Name string `json:"name,omitempty"`
	User string `json:"user,omitempty"`
	Port int    `json:"port,omitempty"`
}

// Write stores a configuration in dir, unless it is unchanged.
func Write(dir string, c Config) error {
	if old, err := read(dir); err == nil && old == c {
		return nil
	}
	text, err := json.Marshal(c)
	if err == nil {
		err = durable.WriteFile(filepath.Join(dir, configFile), text, 0o600)
	}
	if err != nil {
		return fmt.Errorf("configure a lease: %w", err)
	}
	return nil
}

func read(dir string) (c Config, err error) {
	text, err := os.ReadFile(filepath.Join(dir, configFile))
	if err != nil {
		return c, err
	}
	return c, json.Unmarshal(text, &c)
}

// Keep follows the configuration in dir until ctx is canceled. The packet filter stays when
// Keep returns, so the database closes.
func Keep(ctx context.Context, dir string, log *slog.Logger) error {
	var renewing sync.WaitGroup
	var active *Config
	stop := func() {}
	defer func() { stop(); renewing.Wait() }()
	for {
		c, err := read(dir)
		switch {
		case errors.Is(err, os.ErrNotExist):
			// The daemon is about to remove the keeper.
		case err != nil:
			return err
		case active == nil || *active != c:
			stop()
			renewing.Wait()
			if stop, err = apply(ctx, c, &renewing, log); err != nil {
				return err
			}
			active = &c
		}
		if err := ctxtime.Sleep(ctx, pollEvery); err != nil {
			return err
		}
	}
}

// apply removes the packet filter, or installs it and renews the lease until stop is called.
func apply(ctx context.Context, c Config, renewing *sync.WaitGroup, log *slog.Logger) (stop func(), err error) {
	ctx, stop = context.WithCancel(ctx)
	if c.Name == "" {
		return stop, removeFilter()
	}
	if err := installFilter(c.Port); err != nil {
		return stop, err
	}
	renewing.Go(func() {
		for {
			if err := renew(ctx, c); ctx.Err() == nil {
				log.WarnContext(ctx, "cannot renew the lease, retrying", "err", err)
			}
			if ctxtime.Sleep(ctx, pollEvery) != nil {
				return
			}
		}
	})
	return stop, nil
}

// renew renews the lease in one session, until that fails.
func renew(ctx context.Context, c Config) error {
	d := net.Dialer{Timeout: connectTimeout}
	conn, err := d.DialContext(ctx, "tcp", net.JoinHostPort("127.0.0.1", strconv.Itoa(c.Port)))
	if err != nil {
		return err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	server := pgproto3.NewFrontend(conn, conn)
	start := &pgproto3.StartupMessage{ProtocolVersion: pgproto3.ProtocolVersion30, Parameters: map[string]string{
		"user": c.User, "database": "postgres", "application_name": c.Name,
		"synchronous_commit": "on", "default_transaction_read_only": "off", "client_min_messages": "warning",
		"statement_timeout": "0", "log_statement": "none", "log_min_duration_statement": "-1",
	}}
	err = errors.Join(conn.SetDeadline(time.Now().Add(connectTimeout)), exchange(server, start), conn.SetDeadline(time.Time{}))
	for err == nil {
		sent := time.Now()
		// A commit waits for the standby only if its transaction has written WAL.
		err = exchange(server, &pgproto3.Query{String: "SELECT pg_logical_emit_message(true, 'supervisord', '')"})
		if left := Duration - time.Since(sent); err == nil && left >= time.Second {
			err = openFor(c.Port, left)
		}
		if err == nil {
			err = ctxtime.Sleep(ctx, renewEvery-time.Since(sent))
		}
	}
	return err
}

// exchange sends a message and waits until the server is ready for the next.
func exchange(server *pgproto3.Frontend, request pgproto3.FrontendMessage) error {
	server.Send(request)
	if err := server.Flush(); err != nil {
		return err
	}
	_, query := request.(*pgproto3.Query)
	for {
		m, err := server.Receive()
		if err != nil {
			return err
		}
		switch m := m.(type) {
		case *pgproto3.ReadyForQuery:
			return nil
		case *pgproto3.ErrorResponse:
			return errors.New(m.Message)
		case *pgproto3.NoticeResponse:
			// A commit whose wait was canceled succeeds with a warning.
			if query {
				return errors.New(m.Message)
			}
		case *pgproto3.AuthenticationOk:
		case pgproto3.AuthenticationResponseMessage:
			return errors.New("pg_hba.conf does not trust connections from 127.0.0.1")
		}
	}
}
