package supervisor

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/supervisord/supervisord/internal/base/ctxtime"
)

func TestConcurrentFetchesShareOneTransfer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var transfers atomic.Int32
		results := map[string]error{"absent": errors.New("no such image")}
		shared := sharedFetch{active: map[string]*imageTransfer{}, fetch: func(ctx context.Context, ref string) error {
			transfers.Add(1)
			return errors.Join(ctxtime.Sleep(ctx, time.Minute), results[ref])
		}}
		var requests sync.WaitGroup
		request := func(ref string, timeout time.Duration, want error) {
			requests.Go(func() {
				ctx, cancel := context.WithTimeout(t.Context(), timeout)
				defer cancel()
				if err := shared.do(ctx, ref); !errors.Is(err, want) {
					t.Errorf("fetch %s within %s: %v, want %v", ref, timeout, err, want)
				}
			})
			synctest.Wait()
		}
		request("web", 2*time.Second, context.DeadlineExceeded)
		request("web", time.Second, context.DeadlineExceeded)
		for range 3 {
			request("web", time.Hour, nil)
			request("absent", time.Hour, results["absent"])
		}
		requests.Wait()
		if got := transfers.Load(); got != 3 {
			t.Errorf("%d transfers, want the canceled transfer and one for each image", got)
		}
	})
}
