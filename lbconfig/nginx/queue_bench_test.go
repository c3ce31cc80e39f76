package nginx_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/supervisord/supervisord/lbconfig"
	"github.com/supervisord/supervisord/lbconfig/nginx"
)

// application returns the handler of one instance. It is called once for each instance.
type application func() http.HandlerFunc

// withWorkers serves 10 requests per second with two workers, and finishes a request whose client has left.
func withWorkers() http.HandlerFunc {
	workers := make(chan struct{}, 2)
	return func(_ http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/poll" {
			<-r.Context().Done()
			return
		}
		workers <- struct{}{}
		time.Sleep(199 * time.Millisecond)
		<-workers
	}
}

// withSharedCPU serves about 10 requests per second, all of which take turns.
func withSharedCPU() http.HandlerFunc {
	cpu := make(chan struct{}, 1)
	return func(http.ResponseWriter, *http.Request) {
		for range 10 {
			cpu <- struct{}{}
			time.Sleep(9400 * time.Microsecond)
			<-cpu
		}
	}
}

// withSlowDependency serves any number of requests, but those of the surge take 1 to 4 s.
func withSlowDependency() http.HandlerFunc {
	return func(_ http.ResponseWriter, r *http.Request) {
		if time.Sleep(100 * time.Millisecond); r.URL.Path == "/surge" {
			time.Sleep(time.Second + rand.N(3*time.Second))
		}
	}
}

// overloadCase is a site of two instances that gets 12 requests per second, except during a surge.
type overloadCase struct {
	name     string
	app      application
	rate     float64
	hosts    int
	patience time.Duration
	edit     func(*lbconfig.Site)
	// polls is the number of long polls that are open.
	polls int
}

// BenchmarkQueue sends a surge of 30 s through nginx to applications that only sleep, so all cases run
// concurrently. It logs the completed requests of each five seconds, by the time of their arrival.
func BenchmarkQueue(b *testing.B) {
	const usual = 5 * time.Second
	var plays []func()
	for _, c := range []overloadCase{
		{name: "below", app: withWorkers, rate: 17, hosts: 1, patience: usual},
		{name: "1.5x", app: withWorkers, rate: 30, hosts: 1, patience: usual},
		{name: "5x", app: withWorkers, rate: 100, hosts: 1, patience: usual},
		{name: "1.5x-three-hosts", app: withWorkers, rate: 30, hosts: 3, patience: usual},
		{name: "5x-three-hosts", app: withWorkers, rate: 100, hosts: 3, patience: usual},
		{name: "1.5x-cpu", app: withSharedCPU, rate: 30, hosts: 1, patience: usual},
		{name: "5x-cpu", app: withSharedCPU, rate: 100, hosts: 1, patience: usual},
		{name: "3x-cpu-three-hosts", app: withSharedCPU, rate: 60, hosts: 3, patience: usual},
		{name: "3x-sticky", app: withWorkers, rate: 60, hosts: 1, patience: usual, edit: siteVariants()["sticky"]},
		{name: "3x-long-polls", app: withWorkers, rate: 60, hosts: 1, patience: usual, polls: 100},
		{name: "patient", app: withWorkers, rate: 25, hosts: 1, patience: 15 * time.Second},
		{name: "slow-dependency", app: withSlowDependency, rate: 12, hosts: 1, patience: usual},
		{name: "too-slow-for-half", app: withSlowDependency, rate: 12, hosts: 1, patience: usual / 2},
		{name: "slow-surge", app: withSlowDependency, rate: 40, hosts: 1, patience: usual},
	} {
		s := site("a", backend(b, "", c.app()), backend(b, "", c.app()))
		if c.edit != nil {
			c.edit(&s)
		}
		var hosts []*private
		for range c.hosts {
			p := startNginx(b)
			p.change = append(p.change, withLua)
			p.serve(s)
			hosts = append(hosts, p)
		}
		plays = append(plays, func() { c.play(b, hosts) })
	}
	var all sync.WaitGroup
	for _, play := range plays {
		all.Go(play)
	}
	all.Wait()
	b.ReportMetric(0, "ns/op")
}

func (c overloadCase) play(b *testing.B, hosts []*private) {
	const slice, slices, surgeFrom, surgeTo = 5 * time.Second, 10, 2, 8
	var sent, completed [slices]atomic.Int64
	var clients sync.WaitGroup
	for range c.polls {
		clients.Go(func() { hosts[0].succeeds("/poll", slices*slice) })
	}
	start, mostHeld := time.Now(), 0
	for at := time.Duration(0); at < slices*slice; {
		time.Sleep(time.Until(start.Add(at)))
		n, rate, path := at/slice, 12.0, "/"
		if n >= surgeFrom && n < surgeTo {
			rate, path = c.rate, "/surge"
		}
		clients.Go(func() {
			if hosts[rand.N(len(hosts))].succeeds(path, c.patience) {
				completed[n].Add(1)
			}
		})
		if sent[n].Add(1)%20 == 0 {
			sites, err := nginx.Conditions(b.Context(), hosts[0].status)
			if err != nil {
				b.Error(err)
			}
			mostHeld = max(mostHeld, sites["a"].Queue.Held)
		}
		at += time.Duration(rand.ExpFloat64() / rate * float64(time.Second))
	}
	clients.Wait()
	text, during := "", int64(0)
	for n := range slices {
		text += fmt.Sprintf(" %d/%d", completed[n].Load(), sent[n].Load())
		if n >= surgeFrom && n < surgeTo {
			during += completed[n].Load()
		}
	}
	b.Logf("%-20s %4.1f/s, up to %3d held:%s", c.name, float64(during)/((surgeTo-surgeFrom)*slice).Seconds(), mostHeld, text)
}

// succeeds reports whether a request to a.test gets 200 in time.
func (p *private) succeeds(path string, patience time.Duration) bool {
	ctx, cancel := context.WithTimeout(p.Context(), patience)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+p.public+path, nil)
	if err != nil {
		p.Error(err)
		return false
	}
	req.Host = "a.test"
	resp, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(req)
	return err == nil && resp.Body.Close() == nil && resp.StatusCode == http.StatusOK
}
