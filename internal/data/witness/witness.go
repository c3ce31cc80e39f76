// Package witness compares the backup targets with the state.
//
// A state can be stale: its host was booted from a snapshot, or is a clone of a host that
// still runs. Such a state has the cluster's ID, credentials and signing key, and would delete
// backups that it takes for leftovers or for expired. The targets give it away, because they
// have signed backups that it never started. So every backup is claimed in the state before its
// first file is written, and every deletion first looks for unclaimed backups. Once one is
// found, nothing is deleted from any target until an operator reconciles.
//
// A clone may be started before the original writes its next backup. For that time, the
// fingerprint of the machine is the only evidence.
//
// The witness also reports the recorded backups that a target lacks.
//
// Package pitr does the same for WAL, which only the host that uploads it can recognize.
package witness

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"time"

	"github.com/supervisord/supervisord/backup"
	"github.com/supervisord/supervisord/internal/base/ctxtime"
	"github.com/supervisord/supervisord/internal/cluster/follow"
	"github.com/supervisord/supervisord/internal/state"
)

// Cluster provides this host's view of the cluster.
type Cluster interface {
	follow.Writable
	// Settled reports whether the state is at least as recent as the daemon's start.
	Settled() bool
}

// Witness compares the targets that one host can reach with the state.
type Witness struct {
	Host string
	// Machine is the result of Fingerprint.
	Machine string
	Cluster Cluster
	// Target opens a backup target with a stall limit.
	Target func(s state.BackupSettings, name string, expectedSize int64) backup.Target
	// Signer returns the key that the cluster signs its backups with.
	Signer func(context.Context) (backup.Signer, error)
	Log    *slog.Logger
}

// ErrUnreconciled means that nothing may be deleted.
var ErrUnreconciled = errors.New("another copy of the cluster's state may be using the backups; see supervisord status")

// Fingerprint returns a value that differs between a virtual machine and its clone, or "" if
// the platform provides none.
func Fingerprint() string {
	uuid, err := os.ReadFile("/sys/class/dmi/id/product_uuid")
	if err != nil {
		return ""
	}
	// Kernels differ in the case of the digits.
	sum := sha256.Sum256(bytes.ToLower(bytes.TrimSpace(uuid)))
	return hex.EncodeToString(sum[:8])
}

// ArchivePlace returns the location of a service's continuous backup. It differs from the
// location of the dumps, whose sweep would remove a base backup in progress.
func ArchivePlace(cluster, service string) backup.Place {
	return backup.Place{Cluster: cluster, Service: service + ".wal"}
}

// claimRetry is the pause before a claim is proposed again.
const claimRetry = time.Second

// Claim commits the ID of a backup that this host is about to write. It returns once this
// host's state has the claim, and with it the records of all earlier backups.
func (w Witness) Claim(ctx context.Context, service, id string) error {
	cmd := state.ClaimBackup{Service: service, ID: id, Host: w.Host, Machine: w.Machine}
	done := func() bool { c, _ := w.Cluster.Current(); return cmd.In(c) }
	for !done() {
		err := w.Cluster.Propose(ctx, cmd)
		if errors.Is(err, state.ErrRefused) {
			return fmt.Errorf("claim a backup of %s: %w", service, err)
		}
		if done() {
			break
		}
		if late := ctxtime.Sleep(ctx, claimRetry); late != nil {
			return fmt.Errorf("claim a backup of %s: %w", service, errors.Join(late, err))
		}
	}
	return nil
}

// Check looks for unknown backups of a service, and must precede every deletion. It returns
// ErrUnreconciled if nothing may be deleted. Otherwise, unchecked maps the names of the targets
// that could not be checked to the reason, and nothing may be deleted from those.
func (w Witness) Check(ctx context.Context, service string, targets []backup.Target) (unchecked map[string]error, err error) {
	if err := w.Claim(ctx, service, ""); err != nil {
		return nil, err
	}
	c, _ := w.Cluster.Current()
	places := []backup.Place{{Cluster: c.ID, Service: service}}
	if _, archived := c.Archives.Get(service); archived {
		places = append(places, ArchivePlace(c.ID, service))
	}
	held := c.Unreconciled()
	unchecked = map[string]error{}
	for _, t := range targets {
		for _, p := range places {
			if _, err := w.inspect(ctx, service, t, p); errors.Is(err, ErrUnreconciled) {
				held = true
			} else if err != nil {
				unchecked[t.String()] = err
				break
			}
		}
	}
	if held {
		return unchecked, ErrUnreconciled
	}
	return unchecked, nil
}

// Sweep removes what this cluster's interrupted backups have left in a place, and returns their
// IDs. recorded reports whether the state lists the target's copy of a backup. A complete backup
// is removed only if this state has claimed it. Call Claim first.
func (w Witness) Sweep(ctx context.Context, service string, t backup.Target, p backup.Place, recorded func(id string) bool) ([]string, error) {
	listing, err := w.inspect(ctx, service, t, p)
	if errors.Is(err, ErrUnreconciled) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	c, _ := w.Cluster.Current()
	l, kept := c.Ledgers.Get(service)
	listing = listing.Only(func(id string) bool { return c.Explains(service, id) })
	return listing.Sweep(ctx, func(id string) bool { return recorded(id) || (kept && !slices.Contains(l.Claimed, id)) })
}

// inspect lists a place, and reports the signed backups that the state does not explain.
func (w Witness) inspect(ctx context.Context, service string, t backup.Target, p backup.Place) (backup.Listing, error) {
	listing, err := backup.List(ctx, t, p)
	if err != nil {
		return listing, err
	}
	c, _ := w.Cluster.Current()
	l, _ := c.Ledgers.Get(service)
	var found []state.UnknownFile
	for _, id := range slices.Backward(listing.IDs()) {
		f := state.UnknownFile{Target: t.String(), ID: id, Archive: p.Service != service, At: state.BackupTime(id)}
		// Files that the ledger already has, or has no capacity for, are not read.
		if c.Explains(service, id) || slices.Equal(l.Merged([]state.UnknownFile{f}), l.Merged(nil)) {
			continue
		}
		signer, err := w.Signer(ctx)
		if err != nil {
			return listing, fmt.Errorf("get the signing key: %w", err)
		}
		f.Signer = signer.String()
		if signed, err := listing.Signed(ctx, id, f.Signer); err != nil {
			return listing, err
		} else if signed {
			found, l.Unknown = append(found, f), l.Merged([]state.UnknownFile{f})
		}
	}
	if len(found) > 0 {
		switch err := w.Cluster.Propose(ctx, state.ReportUnknownFiles{Service: service, Files: found}); {
		case err == nil:
			w.Log.WarnContext(ctx, "a target has backups that this cluster did not start", "service", service, "target", t.String(), "newest", found[0].ID)
			return listing, ErrUnreconciled
		case !errors.Is(err, state.ErrRefused):
			return listing, fmt.Errorf("report the unknown backups in %s: %w", t, err)
		}
	}
	if c, _ = w.Cluster.Current(); c.Unreconciled() {
		return listing, ErrUnreconciled
	}
	return listing, nil
}
