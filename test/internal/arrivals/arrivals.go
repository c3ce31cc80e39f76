// Package arrivals sends HTTP requests that arrive at random, as those of independent visitors do, and
// records the result of each. A slow response never delays a later request.
package arrivals

import (
	"context"
	"errors"
	"io"
	"iter"
	"math/rand/v2"
	"net/http"
	"strings"
	"sync"
	"time"
)

// Step is a period with a constant mean rate, in requests per second.
type Step struct {
	Rate float64
	For  time.Duration
}

// Schedule is a series of steps.
type Schedule []Step

// times yields the offsets of a Poisson process that follows the schedule.
func (s Schedule) times(random *rand.Rand) iter.Seq[time.Duration] {
	return func(yield func(time.Duration) bool) {
		var end time.Duration
		for _, step := range s {
			at := end
			end += step.For
			for step.Rate > 0 {
				at += time.Duration(random.ExpFloat64() / step.Rate * float64(time.Second))
				if at >= end {
					break
				}
				if !yield(at) {
					return
				}
			}
		}
	}
}

// Request is a GET, or a POST if Form is not empty.
type Request struct{ Path, Form string }

// Load describes the requests to one site.
type Load struct {
	// Addresses are "IP:port", and take turns. Host is the Host header, if it is not the address.
	Addresses []string
	Host      string
	Schedule  Schedule
	// Timeout is the time after which a client gives up.
	Timeout time.Duration
	// Next returns the next request.
	Next func(*rand.Rand) Request
	// Seed determines the arrival times and the choices of Next.
	Seed uint64
}

// Run sends requests until the schedule is complete or ctx is canceled, and waits for those in flight.
func (l Load) Run(ctx context.Context) Results {
	var sent []*Result
	var inFlight sync.WaitGroup
	random := rand.New(rand.NewPCG(l.Seed, 0))
	start := time.Now()
	for offset := range l.Schedule.times(random) {
		select {
		case <-ctx.Done():
		case <-time.After(time.Until(start.Add(offset))):
		}
		if ctx.Err() != nil {
			break
		}
		r := &Result{Request: l.Next(random), Address: l.Addresses[len(sent)%len(l.Addresses)], Start: start.Add(offset)}
		sent = append(sent, r)
		inFlight.Go(func() {
			r.Status, r.Err = l.Send(context.WithoutCancel(ctx), r.Address, r.Request)
			r.Duration = time.Since(r.Start)
		})
	}
	inFlight.Wait()
	results := make(Results, len(sent))
	for n, r := range sent {
		results[n] = *r
	}
	return results
}

// Send sends one request and returns its status. It opens a new connection, so net/http never retries.
func (l Load) Send(ctx context.Context, address string, r Request) (status int, err error) {
	ctx, cancel := context.WithTimeout(ctx, l.Timeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+address+r.Path, strings.NewReader(r.Form))
	if err != nil {
		return 0, err
	}
	req.Host = l.Host
	if r.Form != "" {
		req.Method = http.MethodPost
		req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	}
	resp, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(req)
	if err != nil {
		return 0, err
	}
	_, err = io.Copy(io.Discard, resp.Body)
	return resp.StatusCode, errors.Join(err, resp.Body.Close())
}
