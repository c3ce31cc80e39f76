// Command heaps computes for 5 ms per request, and caches the last 200 pages of 256 KiB.
package main

import (
	"bytes"
	"log"
	"net/http"
	"sync"
	"syscall"
	"time"
)

func cpuTime() time.Duration {
	var usage syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &usage); err != nil {
		log.Fatal(err)
	}
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}

func main() {
	var mu sync.Mutex
	var pages [200][]byte
	served := 0
	http.HandleFunc("/admin/", func(http.ResponseWriter, *http.Request) {})
	http.HandleFunc("/", func(http.ResponseWriter, *http.Request) {
		mu.Lock()
		defer mu.Unlock()
		end := cpuTime() + 5*time.Millisecond
		pages[served%len(pages)] = bytes.Repeat([]byte{1}, 256<<10)
		served++
		for cpuTime() < end {
		}
	})
	log.Fatal(http.ListenAndServe(":4000", nil))
}
