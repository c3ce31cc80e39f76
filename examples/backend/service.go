package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"strconv"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// maxWork is the maximum CPU time that one request may ask for.
	maxWork = time.Minute
	// maxBallastMB is the maximum size of the ballast.
	maxBallastMB = 64 << 10
	// maxBody is the maximum number of bytes read from a request body.
	maxBody = 1 << 20
)

// service is the backend's state.
type service struct {
	options  options
	requests atomic.Int64
	sick     atomic.Bool
	crash    chan struct{}
	crashed  sync.Once

	mu sync.Mutex
	// fail is the fraction of requests that get an error. owed accumulates it
	// until it reaches 1.
	fail, owed float64
	// status is the status code of those errors. 0 means 500.
	status   int
	inFlight int
	stopping bool
	idle     chan struct{} // closed when stopping and nothing is in flight
	ballast  []byte
}

func newService(o options) *service {
	return &service{options: o, fail: o.fail, crash: make(chan struct{}), idle: make(chan struct{})}
}

func (s *service) handler() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("/{$}", s.work)
	mux.HandleFunc("GET /stream", s.stream)
	mux.HandleFunc("GET /socket", s.socket)
	mux.HandleFunc("GET /health", s.health)
	mux.HandleFunc("GET /admin/monitoring/health", s.health)
	mux.HandleFunc("GET /metrics", func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintf(w, "# TYPE backend_requests_total counter\nbackend_requests_total %d\n", s.requests.Load())
	})
	mux.HandleFunc("POST /admin/sick", func(w http.ResponseWriter, _ *http.Request) { s.setSick(w, true) })
	mux.HandleFunc("POST /admin/well", func(w http.ResponseWriter, _ *http.Request) { s.setSick(w, false) })
	mux.HandleFunc("POST /admin/fail", s.setFail)
	mux.HandleFunc("POST /admin/alloc", s.alloc)
	mux.HandleFunc("POST /admin/crash", func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusAccepted)
		s.crashed.Do(func() { close(s.crash) })
	})
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("X-Instance", s.options.instance)
		if s.enter() {
			w.Header().Set("Connection", "close")
		}
		defer s.leave()
		mux.ServeHTTP(w, r)
	})
}

// enter counts a new request and reports whether the service is stopping, in
// which case the client must send its next request elsewhere.
func (s *service) enter() (stopping bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.inFlight++
	return s.stopping
}

func (s *service) leave() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.inFlight--
	s.settle()
}

// settle closes idle once a stopping service has no requests in flight. The
// caller must hold s.mu.
func (s *service) settle() {
	if !s.stopping || s.inFlight > 0 {
		return
	}
	select {
	case <-s.idle:
	default:
		close(s.idle)
	}
}

// drain makes the health check return 503 and waits until no request is in
// flight or ctx is done. New requests are still served.
func (s *service) drain(ctx context.Context) {
	s.mu.Lock()
	s.stopping = true
	s.settle()
	s.mu.Unlock()
	select {
	case <-s.idle:
	case <-ctx.Done():
	}
}

// answer is the JSON response to a request.
type answer struct {
	Instance string `json:"instance"`
	PID      int    `json:"pid"`
	// Requests is the number of requests that this process has served,
	// including this one.
	Requests int64 `json:"requests"`
	// CPUMilliseconds is the CPU time burned. Milliseconds is the elapsed time,
	// which is longer if the instance has less than a full core.
	CPUMilliseconds float64 `json:"cpu_ms"`
	Milliseconds    float64 `json:"ms"`
	// Digest is the result of the work.
	Digest string `json:"digest"`
}

// work waits for ?wait_ms= (default WAIT) and then burns ?ms= (default WORK_MS) of CPU time.
func (s *service) work(w http.ResponseWriter, r *http.Request) {
	want := s.options.work
	wait := s.options.wait
	for name, to := range map[string]*time.Duration{"ms": &want, "wait_ms": &wait} {
		if v := r.URL.Query().Get(name); v != "" {
			var err error
			if *to, err = milliseconds(v); err != nil {
				http.Error(w, name+": "+err.Error(), http.StatusBadRequest)
				return
			}
		}
	}
	// Drain the body so that the connection can be reused.
	if _, err := io.Copy(io.Discard, io.LimitReader(r.Body, maxBody)); err != nil {
		http.Error(w, "body: "+err.Error(), http.StatusBadRequest)
		return
	}
	if s.fails() {
		http.Error(w, "told to fail", s.failWith())
		return
	}
	start := time.Now()
	if wait > 0 {
		select {
		case <-time.After(wait):
		case <-r.Context().Done():
			return
		}
	}
	used, digest, err := burn(r.Context(), want)
	switch {
	case r.Context().Err() != nil:
		return // The client has gone.
	case err != nil:
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	reply(w, http.StatusOK, answer{
		Instance: s.options.instance, PID: os.Getpid(), Requests: s.requests.Add(1),
		CPUMilliseconds: used.Seconds() * 1000, Milliseconds: time.Since(start).Seconds() * 1000,
		Digest: fmt.Sprintf("%x", digest[:8]),
	})
}

// fails reports whether this request should fail. Failures are spread as evenly
// as possible.
func (s *service) fails() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.owed += s.fail
	if s.owed < 1 {
		return false
	}
	s.owed--
	return true
}

func (s *service) failWith() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return cmp.Or(s.status, http.StatusInternalServerError)
}

// setFail sets the fraction of requests that fail (?share=) and their status
// code (?status=, 500 by default). The health check is unaffected.
func (s *service) setFail(w http.ResponseWriter, r *http.Request) {
	share, err := shareOf(r.URL.Query().Get("share"))
	if err != nil {
		http.Error(w, "share: "+err.Error(), http.StatusBadRequest)
		return
	}
	status := http.StatusInternalServerError
	if v := r.URL.Query().Get("status"); v != "" {
		if status, err = strconv.Atoi(v); err != nil || status < 500 || status > 599 {
			http.Error(w, fmt.Sprintf("status: %q: want 500 to 599", v), http.StatusBadRequest)
			return
		}
	}
	s.mu.Lock()
	s.fail = share
	s.owed = 0
	s.status = status
	s.mu.Unlock()
	w.WriteHeader(http.StatusNoContent)
}

func shareOf(v string) (float64, error) {
	share, err := strconv.ParseFloat(v, 64)
	if err != nil || !(share >= 0 && share <= 1) {
		return 0, fmt.Errorf("%q: want a share from 0 to 1", v)
	}
	return share, nil
}

func milliseconds(v string) (time.Duration, error) {
	ms, err := strconv.ParseFloat(v, 64)
	if err != nil || !(ms >= 0 && ms <= float64(maxWork/time.Millisecond)) {
		return 0, fmt.Errorf("%q: want milliseconds from 0 to %d", v, maxWork/time.Millisecond)
	}
	return time.Duration(ms * float64(time.Millisecond)), nil
}

// health is the health check endpoint for load balancers.
func (s *service) health(w http.ResponseWriter, _ *http.Request) {
	s.mu.Lock()
	stopping := s.stopping
	s.mu.Unlock()
	code := http.StatusOK
	status := "healthy"
	switch {
	case stopping:
		code = http.StatusServiceUnavailable
		status = "stopping"
	case s.sick.Load():
		code = http.StatusServiceUnavailable
		status = "sick"
	}
	reply(w, code, map[string]string{"status": status, "instance": s.options.instance})
}

func (s *service) setSick(w http.ResponseWriter, sick bool) {
	s.sick.Store(sick)
	w.WriteHeader(http.StatusNoContent)
}

// alloc replaces the ballast with ?mb= MiB of memory and writes to every page.
// 0 releases it all.
func (s *service) alloc(w http.ResponseWriter, r *http.Request) {
	mb, err := strconv.Atoi(r.URL.Query().Get("mb"))
	if err != nil || mb < 0 || mb > maxBallastMB {
		http.Error(w, fmt.Sprintf("mb=%q: want a number from 0 to %d", r.URL.Query().Get("mb"), maxBallastMB), http.StatusBadRequest)
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.hold(mb << 20); err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	reply(w, http.StatusOK, map[string]int{"ballast_mb": len(s.ballast) >> 20})
}

func reply(w http.ResponseWriter, code int, v any) {
	body, err := json.Marshal(v)
	if err != nil {
		http.Error(w, errors.Join(errors.New("answer"), err).Error(), http.StatusInternalServerError)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(code)
	// A write error only means that the client has gone.
	_, _ = w.Write(append(body, '\n'))
}
