package ctxtime

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"
)

func TestBackoffDoublesUpToItsLimit(t *testing.T) {
	for failures, seconds := range map[int]int{0: 0, 1: 1, 2: 2, 6: 32, 7: 60, 35: 60, 1000: 60} {
		if got := Backoff(failures, time.Second, time.Minute); got != time.Duration(seconds)*time.Second {
			t.Errorf("%d failures: %s, want %ds", failures, got, seconds)
		}
	}
}

func TestStallCountsFromTheLastProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		stalled, start := errors.New("stalled"), time.Now()
		ctx, stall := WithStall(t.Context(), time.Minute, stalled)
		defer stall.Stop()
		for range 3 {
			time.Sleep(40 * time.Second)
			fmt.Fprint(stall, "data")
		}
		<-ctx.Done()
		if took := time.Since(start); took != 3*time.Minute || !errors.Is(context.Cause(ctx), stalled) {
			t.Errorf("canceled after %s: %v", took, context.Cause(ctx))
		}
	})
}
