package systemd

import (
	"context"
	"errors"
	"strings"
	"time"
)

// Watchdog sends keep-alives to systemd at half the watchdog timeout, but only
// while alive returns nil. alive must check the daemon's actual progress,
// because an independent timer would keep firing while the work is stuck. While
// alive fails, its error is the unit's status, and after the timeout systemd
// kills and restarts the daemon.
//
// Watchdog blocks until ctx is canceled. It returns ctx's error, joined with
// the send error if the last keep-alive failed. Without a watchdog it only
// waits. A failed send does not stop it, because the next send may succeed.
func (n *Notifier) Watchdog(ctx context.Context, alive func() error) error {
	if n.invalid != nil {
		return n.invalid
	}
	if n.watchdog == 0 {
		<-ctx.Done()
		return ctx.Err()
	}
	tick := time.NewTicker(max(n.watchdog/2, time.Nanosecond))
	defer tick.Stop()
	var well, unsent = true, error(nil)
	for {
		well, unsent = n.keepAlive(alive(), well)
		select {
		case <-ctx.Done():
			return errors.Join(ctx.Err(), unsent)
		case <-tick.C:
		}
	}
}

// keepAlive sends a keep-alive, or a status with the error if trouble is not nil. It
// restores the previous status after a recovery, and reports whether the daemon
// is healthy.
func (n *Notifier) keepAlive(trouble error, wasWell bool) (well bool, err error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	switch {
	case trouble != nil:
		return false, n.sendState("STATUS=no progress: " + strings.ReplaceAll(trouble.Error(), "\n", " "))
	case !wasWell:
		return true, n.sendState("WATCHDOG=1\nSTATUS=" + n.status)
	}
	return true, n.sendState("WATCHDOG=1")
}
