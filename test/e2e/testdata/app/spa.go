package main

import (
	"net/http"
	"os"
	"path"
)

// serveApplication serves the files in a directory, and its index.html for every other path.
func serveApplication(dir string) error {
	return http.ListenAndServe(":4000", http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		name := path.Join(dir, path.Clean(r.URL.Path))
		if info, err := os.Stat(name); err != nil || info.IsDir() {
			name = path.Join(dir, "index.html")
		}
		if os.Getenv("CACHEABLE") == "" {
			w.Header().Set("Cache-Control", "no-store")
		}
		http.ServeFile(w, r, name)
	}))
}
