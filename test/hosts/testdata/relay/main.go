// Command relay is an application that forwards every request to the URL in UPSTREAM, so that a test can control its responses.
package main

import (
	"log"
	"net/http"
	"net/http/httputil"
	"net/url"
	"os"
)

func main() {
	upstream, err := url.Parse(os.Getenv("UPSTREAM"))
	if err != nil {
		log.Fatal(err)
	}
	proxy := httputil.NewSingleHostReverseProxy(upstream)
	proxy.FlushInterval = -1
	log.Fatal(http.ListenAndServe(":4000", proxy))
}
