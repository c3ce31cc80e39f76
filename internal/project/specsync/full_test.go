package specsync

import (
	"context"
	"crypto/rand"
	"errors"
	"io/fs"
	"log/slog"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/supervisord/supervisord/internal/cluster/replica/replicatest"
	"github.com/supervisord/supervisord/internal/state"
)

// onFullDisk is a missing file whose temporary copies cannot be written.
type onFullDisk struct{ File }

func (onFullDisk) Read() (string, error)   { return "", fs.ErrNotExist }
func (onFullDisk) Synced() (Synced, error) { return Synced{}, nil }

func (onFullDisk) Write(string) error {
	return &fs.PathError{Op: "write", Path: ".compose" + rand.Text(), Err: syscall.ENOSPC}
}

func TestFullDiskIsReportedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := replicatest.New(t, "a")
		k.Must(t, state.SetSpec{Spec: state.Spec{Hash: "1", Source: textOf("1")}})
		before, _ := k.Current()
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if err := New("a", k, onFullDisk{}, slog.New(slog.DiscardHandler)).Run(ctx, nil); !errors.Is(err, context.DeadlineExceeded) {
			t.Error(err)
		}
		after, _ := k.Current()
		if events := after.EventsAfter(before.LastEvent); len(events) != 1 || events[0].Kind != state.EventSpecRejected {
			t.Errorf("got the events %+v, want one rejection", events)
		}
	})
}
