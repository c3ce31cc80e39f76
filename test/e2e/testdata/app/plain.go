package main

import (
	"io"
	"net/http"
	"os"
	"strconv"
	"time"
)

// servePlain responds with its name at the least possible cost, and exits as soon as it is
// signaled. If GATE is set, it listens only once that file exists.
func servePlain(name string) error {
	if gate := os.Getenv("GATE"); gate != "" {
		awaitFile(gate)
	}
	small, large := []byte(name), make([]byte, 100_000)
	return http.ListenAndServe(":4000", http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body := small
		switch r.URL.Path {
		case "/large":
			body = large
		case "/held":
			awaitFile(r.FormValue("gate"))
		}
		_, _ = io.Copy(io.Discard, r.Body)
		w.Header().Set("Content-Type", "application/octet-stream")
		w.Header().Set("Content-Length", strconv.Itoa(len(body)))
		_, _ = w.Write(body)
	}))
}

func awaitFile(path string) {
	for _, err := os.Stat(path); err != nil; _, err = os.Stat(path) {
		time.Sleep(20 * time.Millisecond)
	}
}
