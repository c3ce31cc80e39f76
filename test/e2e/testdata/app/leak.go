package main

import (
	"fmt"
	"io"
	"log"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
)

// leak is a careless application. With the argument "fail", it prints its secrets and
// exits. Otherwise it prints them and serves until a request to /break, after which its
// health check responds with them.
func leak() {
	dump(os.Stderr)
	if os.Args[1] == "fail" {
		os.Exit(1)
	}
	var broken atomic.Bool
	log.Fatal(http.ListenAndServe(":4000", http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/break" {
			broken.Store(true)
		} else if broken.Load() {
			w.WriteHeader(http.StatusServiceUnavailable)
			dump(w, r.Header.Get("X-Health-Key"))
		} else if key := r.Header.Get("X-Api-Key"); key != "" {
			log.Print("request with ", key)
		}
	})))
}

// dump writes the variables, arguments and files on one line.
func dump(w io.Writer, more ...string) {
	files, _ := filepath.Glob("/run/secrets/*")
	for _, name := range append(files, "/config") {
		if text, err := os.ReadFile(name); err == nil {
			more = append(more, strings.Fields(string(text))...)
		}
	}
	for _, v := range os.Environ() {
		if name, _, _ := strings.Cut(v, "="); name != "PATH" && name != "HOME" && name != "HOSTNAME" && name != "LEAK" {
			more = append(more, v)
		}
	}
	fmt.Fprintln(w, "container-output", strings.Join(more, " "), strings.Join(os.Args[2:], " "))
}
