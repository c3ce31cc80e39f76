// Package callback separates nginx's own calls of the daemon from the requests that it forwards for clients.
package callback

import "net/http"

// Handler passes nginx's own calls of a path to own, and all other requests to next, which may be nil.
func Handler(path string, own http.HandlerFunc, next http.Handler) http.Handler {
	if next == nil {
		next = http.NotFoundHandler()
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		// The requests that nginx forwards from clients have a Host header.
		if r.URL.Path == path && r.Host == "" {
			own(w, r)
		} else {
			next.ServeHTTP(w, r)
		}
	})
}
