package tasks

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/supervisord/supervisord/backup"
	"github.com/supervisord/supervisord/backup/dump"
	"github.com/supervisord/supervisord/internal/base/text"
	"github.com/supervisord/supervisord/internal/state"
)

// trial restores an archive into temporary storage and describes the result.
type trial func(ctx context.Context, s state.Service, w *work, a archive) (detail string, err error)

// testCopies runs a restore test: it restores the first intact copy of a backup with
// try, which compares the result with what was dumped. It verifies the other
// copies by reading them in full.
func (h *hostTools) testCopies(ctx context.Context, c state.Cluster, w *work, cmd *state.FinishTask, try trial) error {
	all, r, bad, err := h.archives(ctx, c, w)
	if err != nil {
		cmd.Damaged = errors.Is(err, backup.ErrDamaged)
		return err
	}
	s, err := scratchOf(c.Spec, r.Service)
	if err != nil {
		return err
	}
	begun := h.Cluster.Now()
	restored := ""
	for _, a := range all {
		if restored != "" {
			w.progress.Enter("check")
			if err := h.verify(ctx, w, a); gone(err) {
				bad[a.target.String()] = errorSummary(err)
			}
			continue
		}
		h.removeScratches(ctx, w.task.ID)
		detail, err := try(ctx, s, w, a)
		switch {
		case err == nil:
			restored = fmt.Sprintf("%s, from %s", detail, a.target)
			cmd.Seconds = h.Cluster.Now().Sub(begun).Seconds()
		case gone(err) && !isServerError(err):
			bad[a.target.String()] = errorSummary(err)
		default:
			cmd.Damaged = isBackupFault(err)
			return err
		}
	}
	if restored == "" {
		var words []string
		for target, why := range bad {
			words = append(words, target+": "+why)
		}
		slices.Sort(words)
		cmd.Damaged = true
		return fmt.Errorf("every copy of the backup is damaged or missing: %s", strings.Join(words, "; "))
	}
	cmd.Bad = bad
	cmd.Detail = restored
	return nil
}

const (
	// scratchReady is how long a starting database may go without logging anything.
	scratchReady = 10 * time.Minute
	// scratchStart limits a start that keeps logging but never completes.
	scratchStart = time.Hour
	// steadyFor is how long a server that listens only on the loopback address must
	// respond before it is taken for the final one.
	steadyFor = time.Minute
	readyEach = 250 * time.Millisecond
	// logEach is the interval at which the log of a starting database is checked.
	logEach = 10 * time.Second
)

// Exit codes of serverStage.
const (
	stageFinal    = 0
	stageLoopback = 3
)

// serverStage distinguishes the final server from the temporary one that images run
// their init scripts against. The temporary server is a child of the entrypoint, and
// listens only on a socket (official images) or on the loopback address (Bitnami).
const serverStage = `
read -r name </proc/1/comm
if [ "$name" = docker-init ]; then read -r child _ </proc/1/task/1/children; read -r name <"/proc/$child/comm"; fi
case $name in postgres|postmaster|mysqld|mariadbd|redis-server|valkey-server) exit 0;; esac
` + listenStage

// listenStage is the part of serverStage that looks only at listening TCP ports.
const listenStage = `stage=4
for table in /proc/net/tcp /proc/net/tcp6; do
	[ -r "$table" ] || continue
	while read -r _ address _ state _; do
		[ "$state" = 0A ] || continue
		case $address in 0100007F:*|00000000000000000000000001000000:*) stage=3;; *) exit 0;; esac
	done <"$table"
done
exit $stage
`

// awaitScratch waits until the real server of a new database responds, as
// opposed to the temporary server that initializes it.
func (h *hostTools) awaitScratch(ctx context.Context, db interface{ Ready(context.Context) error }, id string) error {
	ctx, cancel := context.WithTimeout(ctx, scratchStart)
	defer cancel()
	var steadySince time.Time
	log := ""
	logged := time.Now()
	checked := time.Now()
	for {
		err := h.scratchServes(ctx, db, id, &steadySince)
		if err == nil {
			return nil
		}
		if errors.Is(err, ErrNotRunning) {
			return serverError{fmt.Errorf("the temporary container exited before its database was ready%s: %w", h.scratchLog(ctx, id), err)}
		}
		if time.Since(checked) >= logEach {
			checked = time.Now()
			if now := h.scratchLog(ctx, id); now != log {
				log = now
				logged = checked
			}
		}
		select {
		case <-ctx.Done():
			return serverError{fmt.Errorf("the temporary database did not become ready%s: %w", log, errors.Join(err, ctx.Err()))}
		case <-time.After(readyEach):
		}
		// Rejected logins are logged too, so only initialization extends the wait.
		if time.Since(logged) >= scratchReady || (!steadySince.IsZero() && time.Since(steadySince) >= scratchReady) {
			return serverError{fmt.Errorf("the temporary database was not ready after %s without progress%s: %w", scratchReady, log, err)}
		}
	}
}

var errInitializing = errors.New("the image is still initializing the database")

// scratchServes returns nil if the final server accepts commands. listening holds the
// time since which a server that may be the final one has been seen.
func (h *hostTools) scratchServes(ctx context.Context, db interface{ Ready(context.Context) error }, id string, listening *time.Time) error {
	ctx, cancel := context.WithTimeout(ctx, scratchReady)
	defer cancel()
	stage, err := h.Containers.Run(ctx, id, dump.Command{Argv: []string{"sh", "-c", serverStage}})
	if err != nil {
		return err
	}
	if stage != stageFinal && stage != stageLoopback {
		*listening = time.Time{}
		return errInitializing
	}
	if listening.IsZero() {
		*listening = time.Now()
	}
	if stage == stageLoopback && time.Since(*listening) < steadyFor {
		return errInitializing
	}
	return db.Ready(ctx)
}

// scratchLog returns the end of a scratch container's log as a clause for an error
// message, or "" if there is none.
func (h *hostTools) scratchLog(ctx context.Context, id string) string {
	log, err := h.Containers.ScratchLog(ctx, id)
	switch {
	case err != nil:
		return " (its log is unavailable: " + errorSummary(err) + ")"
	case log == "":
		return ""
	}
	return " (see its log: " + text.QuoteTail(log, len(log)) + ")"
}
