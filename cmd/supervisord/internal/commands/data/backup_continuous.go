package data

import (
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/supervisord/supervisord/cmd/supervisord/internal/cli"
	"github.com/supervisord/supervisord/cmd/supervisord/internal/console"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/supervisor/api"
)

// atUsage describes the values of --at.
const atUsage = `a time with its zone, such as 2026-11-26T14:03:59Z, or "latest"`

// pointAt returns the point of a service's continuous backup that the value of --at names.
// A time without a zone is rejected, because a wrong guess would restore the wrong hour.
func pointAt(service, at string) (state.Point, error) {
	if at == "latest" {
		return state.Point{Service: service}, nil
	}
	// The last layouts are those of psql and of PostgreSQL's log.
	for _, layout := range []string{time.RFC3339, "2006-01-02 15:04:05Z07:00", "2006-01-02 15:04:05 Z07:00", "2006-01-02 15:04:05Z07", "2006-01-02 15:04:05 UTC"} {
		if t, err := time.Parse(layout, at); err == nil && !t.IsZero() {
			return state.Point{Service: service, At: t.Truncate(time.Microsecond)}, nil
		}
	}
	return state.Point{}, cli.Usage(fmt.Errorf("--at %q: expected %s", at, atUsage))
}

func pointName(p state.Point) string {
	if p.At.IsZero() {
		return "its last archived transaction"
	}
	return p.At.UTC().Format(time.RFC3339Nano)
}

// pointToRestore is backupToRestore for --at. name is a service, or the location of an
// archive that the cluster has no record of.
func pointToRestore(name, at string, use *api.BackupUse) (id, question string, err error) {
	service := name
	if strings.Contains(name, "/") {
		switch use.From, service = name, use.Service; {
		case !use.Trust:
			return "", "", errors.New("the cluster has no record of this archive; use --trust to restore it. A restore replaces the server's data and configuration, so trust only storage that no one else can write to, or check the signature with --signed-by")
		case service == "":
			return "", "", errors.New("--service is required to name the service to restore to")
		}
	}
	p, err := pointAt(service, at)
	if err != nil {
		return "", "", err
	}
	if use.Only != "" {
		return "", "", cli.Usage(errors.New("--at restores all databases of a server and cannot be combined with --only"))
	}
	if other, ok := strings.CutPrefix(use.To, "service:"); ok {
		service = other
	}
	return p.ID(), fmt.Sprintf("The restore replaces all databases of %s with %s as of %s, and restarts %[1]s.\nLater writes will no longer be in use. The current data is kept under another name.",
		service, path.Base(name), pointName(p)), nil
}

// withPoints returns the backups, newest first, with the end of each continuous backup among
// them. If id names another point, that replaces the end of its service's archive.
func withPoints(all api.Backups, id string) []api.Backup {
	backups := all.Backups
	for _, s := range all.Services {
		if s.Continuous == nil || s.Continuous.Latest == nil {
			continue
		}
		b := *s.Continuous.Latest
		if p, ok := state.ParsePoint(id); ok && p.Service == s.Service && !p.At.IsZero() {
			b.ID = id
			b.Began = p.At
		}
		k := 0
		for k < len(backups) && backups[k].Began.After(b.Began) {
			k++
		}
		if older := slices.IndexFunc(backups, func(o api.Backup) bool { return o.ID == s.Continuous.Follows }); older >= 0 {
			k = older
		}
		backups = slices.Insert(slices.Clone(backups), k, b)
	}
	return backups
}

// replayLine describes a recovery from a continuous backup.
func replayLine(service, host string, b api.Backup, now time.Time) string {
	if p, _ := state.ParsePoint(b.ID); !p.At.IsZero() {
		return fmt.Sprintf("%s is restored on %s from its continuous backup, as of %s. Later writes are lost.", service, host, pointName(p))
	}
	return fmt.Sprintf("%s is restored on %s from its continuous backup, which has the transactions up to %s (%s), and any later ones that its receiver can still upload.",
		service, host, console.Stamp(b.Began), console.Ago(b.Began, now))
}
