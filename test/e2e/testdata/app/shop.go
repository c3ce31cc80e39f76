package main

import (
	"context"
	"io"
	"log"
	"net/http"
	"os"
	"os/signal"
	"runtime"
	"strings"
	"sync/atomic"
	"syscall"
	"time"
)

// serveShop serves pages that take 100 ms, and a health check that always passes. It listens after
// START_SECONDS, and paths that start with BROKEN return 500. The instance that receives
// /fall-sick?kind=fail, hang or slow treats all later pages that way, permanently or &for= a duration.
func serveShop() {
	time.Sleep(time.Duration(number("START_SECONDS")) * time.Second)
	broken := os.Getenv("BROKEN")
	page, timed := shopPage(), timedPage()
	var sickness atomic.Value
	mux := http.NewServeMux()
	mux.HandleFunc("/health", func(http.ResponseWriter, *http.Request) {})
	mux.HandleFunc("/fall-sick", func(w http.ResponseWriter, r *http.Request) {
		if text := r.FormValue("for"); text != "" {
			lasts, err := time.ParseDuration(text)
			if err != nil {
				http.Error(w, err.Error(), http.StatusBadRequest)
				return
			}
			time.AfterFunc(lasts, func() { sickness.Store("") })
		}
		sickness.Store(r.FormValue("kind"))
	})
	mux.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		switch kind := sickness.Load(); {
		case kind == "fail", broken != "" && strings.HasPrefix(r.URL.Path, broken):
			w.WriteHeader(http.StatusInternalServerError)
		case kind == "hang":
			hang(w, r)
		case kind == "slow":
			time.Sleep(3 * time.Second)
		case r.URL.Query().Has("work") || r.URL.Query().Has("wait"):
			timed(r)
		default:
			page()
		}
	})
	server := &http.Server{Addr: ":4000", Handler: mux}
	stop := make(chan os.Signal, 1)
	signal.Notify(stop, syscall.SIGTERM)
	go func() {
		if err := server.ListenAndServe(); err != http.ErrServerClosed {
			log.Fatal(err)
		}
	}()
	<-stop
	if err := server.Shutdown(context.Background()); err != nil {
		log.Fatal(err)
	}
}

// shopPage returns the work of a page. With WORKERS, that many pages are served at a time, in 200 ms each.
// With BURN_MS, a page takes that much CPU time. A page is finished even if its client has left.
func shopPage() func() {
	workers := make(chan struct{}, number("WORKERS"))
	burn := time.Duration(number("BURN_MS")) * time.Millisecond
	return func() {
		switch {
		case cap(workers) > 0:
			workers <- struct{}{}
			time.Sleep(200 * time.Millisecond)
			<-workers
		case burn > 0:
			runtime.LockOSThread()
			defer runtime.UnlockOSThread()
			for end := threadTime() + burn; threadTime() < end; {
			}
		default:
			time.Sleep(100 * time.Millisecond)
		}
	}
}

// timedPage returns a page that needs one of WORKERS workers for the duration ?work=, and then waits for ?wait=.
func timedPage() func(*http.Request) {
	workers := make(chan struct{}, number("WORKERS"))
	return func(r *http.Request) {
		if work, err := time.ParseDuration(r.URL.Query().Get("work")); err == nil {
			workers <- struct{}{}
			time.Sleep(work)
			<-workers
		}
		if wait, err := time.ParseDuration(r.URL.Query().Get("wait")); err == nil {
			time.Sleep(wait)
		}
	}
}

func threadTime() time.Duration {
	var usage syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_THREAD, &usage); err != nil {
		log.Fatal(err)
	}
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}
