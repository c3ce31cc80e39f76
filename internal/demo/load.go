package demo

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"net"
	"net/http"
	"net/url"
	"sync"
	"time"
)

// LoadOptions configures the requests that a Load sends.
type LoadOptions struct {
	// URL has the form http://host:port/path. Host is the Host header and
	// defaults to the host in URL.
	URL  string
	Host string
	// Open selects an open loop: requests are sent at Rate per second
	// regardless of response times, like real visitors' requests. At most
	// MaxInFlight (default 1000) are in flight.
	Open        bool
	Rate        float64
	MaxInFlight int
	// Concurrency is the number of clients in a closed loop, each sending
	// requests sequentially. The default is 1.
	Concurrency int
	// Fresh is the fraction of requests, from 0 to 1, that open a new
	// connection and close it. The others reuse idle connections.
	Fresh float64
	// Methods are mixed by weight. The default is GET only.
	Methods []Method
	// Timeout is the timeout for one request, including connecting. The default
	// is 10s.
	Timeout time.Duration
	// LateAfter is the latency above which a response counts as late. 0
	// disables this.
	LateAfter time.Duration
	// Count and Duration limit the load. 0 means no limit.
	Count    int64
	Duration time.Duration
	// Dial opens connections. The default uses a net.Dialer.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)
}

// Method is an HTTP method and its weight in the mix.
type Method struct {
	Name   string
	Weight int
}

// ErrNoRate is returned by SetRate if the Load is not an open loop.
var ErrNoRate = errors.New("this load is closed-loop and has no rate")

// Load sends requests and counts the results. It implements HTTP/1.1 itself,
// because net/http would silently retry failures on idle connections and take
// twice as much CPU time away from the server under test.
type Load struct {
	options LoadOptions
	address string
	mix     *mix
	pool    pool
	// changed wakes the pacer when the rate has changed.
	changed chan struct{}

	mu       sync.Mutex
	tally    *tally
	rate     float64
	inFlight int
}

// NewLoad returns a Load that is ready to run. Its errors name the invalid
// option.
func NewLoad(o LoadOptions) (*Load, error) {
	u, err := url.Parse(o.URL)
	if err != nil {
		return nil, fmt.Errorf("load: URL: %w", err)
	}
	if u.Scheme != "http" || u.Hostname() == "" {
		return nil, fmt.Errorf("load: URL %q: expected http://host:port/path", o.URL)
	}
	if !(o.Fresh >= 0 && o.Fresh <= 1) {
		return nil, fmt.Errorf("load: Fresh %v: expected a fraction from 0 to 1", o.Fresh)
	}
	if !validRate(o.Rate) {
		return nil, fmt.Errorf("load: Rate %v: expected requests per second", o.Rate)
	}
	if o.Dial == nil {
		o.Dial = (&net.Dialer{KeepAlive: -1}).DialContext
	}
	o.MaxInFlight = cmp.Or(max(o.MaxInFlight, 0), 1000)
	o.Concurrency = cmp.Or(max(o.Concurrency, 0), 1)
	o.Timeout = cmp.Or(max(o.Timeout, 0), 10*time.Second)
	if len(o.Methods) == 0 {
		o.Methods = []Method{{http.MethodGet, 1}}
	}
	mix, err := newMix(u, o)
	if err != nil {
		return nil, fmt.Errorf("load: %w", err)
	}
	return &Load{
		options: o,
		address: net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), "80")),
		mix:     mix,
		changed: make(chan struct{}, 1),
		tally:   newTally(time.Time{}, o.LateAfter),
		rate:    o.Rate,
	}, nil
}

func validRate(r float64) bool { return r >= 0 && !math.IsInf(r, 1) }

// Run sends requests until ctx is done or the Load's limit is reached, waits
// for outstanding responses, and returns the report. It may be called only
// once.
func (l *Load) Run(ctx context.Context) Report {
	start := time.Now()
	l.mu.Lock()
	l.tally = newTally(start, l.options.LateAfter)
	if l.options.Open {
		l.tally.report.Steps = []Step{{At: start, Rate: l.rate}}
	}
	l.mu.Unlock()
	// Let requests in flight finish, so that stopping the load is not counted
	// as failures.
	requests := context.WithoutCancel(ctx)
	if l.options.Duration > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, l.options.Duration)
		defer cancel()
	}
	var all sync.WaitGroup
	if l.options.Open {
		l.pace(ctx, start, func(due time.Time) { l.launch(requests, &all, due) })
	} else {
		l.loop(ctx, requests, &all)
	}
	all.Wait()
	l.pool.close()
	return l.Snapshot()
}

// Snapshot returns the results so far. It may be called during Run.
func (l *Load) Snapshot() Report {
	l.mu.Lock()
	defer l.mu.Unlock()
	r := l.tally.snapshot(time.Now())
	r.InFlight = l.inFlight
	return r
}

// SetRate changes the rate immediately. A rate of 0 pauses the load.
func (l *Load) SetRate(perSecond float64) error {
	if !l.options.Open {
		return ErrNoRate
	}
	if !validRate(perSecond) {
		return fmt.Errorf("rate %v: expected requests per second", perSecond)
	}
	l.mu.Lock()
	l.rate = perSecond
	if !l.tally.report.Start.IsZero() {
		l.tally.report.Steps = append(l.tally.report.Steps, Step{At: time.Now(), Rate: perSecond})
	}
	l.mu.Unlock()
	select {
	case l.changed <- struct{}{}:
	default:
		// A wakeup is already pending and will pick up this change.
	}
	return nil
}

// pace calls send whenever a request is due. It catches up if it falls behind,
// so that a stall in this process does not reduce the load.
func (l *Load) pace(ctx context.Context, start time.Time, send func(due time.Time)) {
	timer := time.NewTimer(0)
	defer timer.Stop()
	// The first request is due immediately.
	last := start.Add(-l.interval())
	for sent := int64(0); l.options.Count == 0 || sent < l.options.Count; {
		due, ok := l.due(last)
		if ok {
			timer.Reset(time.Until(due))
		} else {
			timer.Stop()
		}
		select {
		case <-ctx.Done():
			return
		case <-l.changed:
			// The next request may be due sooner at the new rate, but not
			// before the change.
			last = l.notBefore(last, time.Now())
			continue
		case <-timer.C:
		}
		send(due)
		last = due
		sent++
	}
}

// due returns when to send the request after the one at last, or false if the
// load is paused.
func (l *Load) due(last time.Time) (time.Time, bool) {
	interval := l.interval()
	return last.Add(interval), interval > 0
}

// interval returns the time between two requests, or 0 if the load is paused.
func (l *Load) interval() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.rate == 0 {
		return 0
	}
	// A very low rate would overflow time.Duration.
	const most = 1e6 * float64(time.Hour)
	return max(1, time.Duration(min(float64(time.Second)/l.rate, most)))
}

// notBefore adjusts last so that the next request is not due before now.
func (l *Load) notBefore(last, now time.Time) time.Time {
	due, ok := l.due(last)
	if !ok || !due.Before(now) {
		return last
	}
	return last.Add(now.Sub(due))
}

// launch sends one request, unless too many are in flight.
func (l *Load) launch(ctx context.Context, all *sync.WaitGroup, due time.Time) {
	l.mu.Lock()
	if l.inFlight >= l.options.MaxInFlight {
		l.tally.report.Shed++
		l.mu.Unlock()
		return
	}
	l.inFlight++
	r := l.mix.next()
	l.mu.Unlock()
	all.Go(func() { l.finish(l.send(ctx, r, due)) })
}

// loop runs the closed loop.
func (l *Load) loop(ctx, requests context.Context, all *sync.WaitGroup) {
	var sent int64
	take := func() (request, bool) {
		l.mu.Lock()
		defer l.mu.Unlock()
		if ctx.Err() != nil || (l.options.Count > 0 && sent >= l.options.Count) {
			return request{}, false
		}
		sent++
		l.inFlight++
		return l.mix.next(), true
	}
	for range l.options.Concurrency {
		all.Go(func() {
			for r, ok := take(); ok; r, ok = take() {
				l.finish(l.send(requests, r, time.Now()))
			}
		})
	}
}

func (l *Load) finish(r result) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.inFlight--
	l.tally.add(r)
}
