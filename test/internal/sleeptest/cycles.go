package sleeptest

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"
)

// Cycles makes the services fall asleep and wake at least a total number of times, concurrently and
// through the nginx at each address. It fails the test if a request is lost, and logs the latencies.
func Cycles(t testing.TB, total int, addresses, services []string) {
	t.Helper()
	var all sync.WaitGroup
	each := (total + len(services) - 1) / len(services)
	for first, service := range services {
		all.Go(func() {
			var v visitor
			for n := first; n < first+each && !t.Failed(); n++ {
				v.Site = Site{addresses[rand.IntN(len(addresses))], service}
				if err := v.cycle(t.Context(), n); err != nil {
					t.Errorf("%s through %s at %s: %v", service, v.Address, time.Now().Format(time.StampMilli), err)
				}
			}
			t.Logf("%s: %d cycles; while falling asleep: %s; asleep: %s", service, each, summary(v.racing), summary(v.asleep))
		})
	}
	all.Wait()
}

// visitor is the only client of a site.
type visitor struct {
	Site
	racing, asleep []time.Duration
}

// cycle ends with a request to the sleeping site. Some cycles first race with an earlier sleep.
func (v *visitor) cycle(ctx context.Context, n int) error {
	if n%2 == 1 {
		// Hosts report at each full second. The first report has the last request, and the second leads to sleep.
		decision := time.Now().Truncate(time.Second).Add(2 * time.Second)
		time.Sleep(time.Until(decision) - 5*time.Millisecond + rand.N(50*time.Millisecond))
		if err := v.request(ctx, n, &v.racing); err != nil {
			return err
		}
	}
	if n%5 == 4 {
		return v.SlowUpload(ctx)
	}
	if err := v.AwaitSleep(ctx); err != nil {
		return err
	}
	// The instance is draining, stopping, parked or gone.
	time.Sleep(rand.N(600 * time.Millisecond))
	return v.request(ctx, n, &v.asleep)
}

func (v *visitor) request(ctx context.Context, n int, latencies *[]time.Duration) error {
	defer func(began time.Time) { *latencies = append(*latencies, time.Since(began)) }(time.Now())
	switch n % 3 {
	case 0:
		return v.Get(ctx)
	case 1:
		return v.Upload(ctx)
	}
	return v.WebSocket(ctx, func() {})
}

func summary(all []time.Duration) string {
	if len(all) == 0 {
		return "none"
	}
	slices.Sort(all)
	at := func(percent int) time.Duration { return all[(len(all)-1)*percent/100].Round(time.Millisecond) }
	return fmt.Sprintf("%d requests, p50 %s, p90 %s, max %s", len(all), at(50), at(90), at(100))
}
