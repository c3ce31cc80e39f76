package tasks

import (
	"context"
	"errors"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/supervisord/supervisord/backup/sink"
	"github.com/supervisord/supervisord/internal/ctxtime"
)

// reserveInterval is the interval between checks of the free space while restic writes.
const reserveInterval = 200 * time.Millisecond

// reserveError returns an error if a target is a directory that has used up its free space. Other
// failures of the target are left to restic to report.
func reserveError(target string) error {
	if strings.HasPrefix(target, "s3://") {
		return nil
	}
	if err := sink.NewDir(target).CheckReserve(); errors.Is(err, syscall.ENOSPC) {
		return err
	}
	return nil
}

// withinReserve calls write, and cancels it if the target reaches its reserve of free space. restic
// writes to the directory itself, so the target's own check does not apply.
func withinReserve(ctx context.Context, target string, write func(context.Context) error) error {
	if err := reserveError(target); err != nil {
		return err
	}
	ctx, cancel := context.WithCancelCause(ctx)
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel(nil)
	wg.Go(func() {
		for ctxtime.Sleep(ctx, reserveInterval) == nil {
			if err := reserveError(target); err != nil {
				cancel(err)
			}
		}
	})
	err := write(ctx)
	if err != nil && ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}
