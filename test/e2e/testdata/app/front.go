package main

import (
	"io"
	"net/http"
	"net/http/httputil"
	"net/url"
	"slices"
	"time"
)

// serveFront is a front end that passes each request to another service, over connections that it keeps open.
func serveFront(backend string) error {
	to, err := url.Parse(backend)
	if err != nil {
		return err
	}
	proxy := httputil.NewSingleHostReverseProxy(to)
	proxy.Transport = &http.Transport{MaxIdleConnsPerHost: 256}
	mux := http.NewServeMux()
	mux.Handle("/", proxy)
	mux.HandleFunc("/front/health", func(http.ResponseWriter, *http.Request) {})
	mux.HandleFunc("/front/time/{address}", func(w http.ResponseWriter, r *http.Request) {
		median, err := timeCalls("http://"+r.PathValue("address")+"/health", r.URL.Query().Has("close"))
		reply(w, median.String(), err)
	})
	return http.ListenAndServe(":4000", mux)
}

// timeCalls returns the median duration of requests, on one connection or each on a new one.
func timeCalls(url string, closes bool) (time.Duration, error) {
	transport := &http.Transport{DisableKeepAlives: closes}
	defer transport.CloseIdleConnections()
	client := http.Client{Transport: transport, Timeout: 10 * time.Second}
	times := make([]time.Duration, 300)
	for n := range times {
		began := time.Now()
		response, err := client.Get(url)
		if err != nil {
			return 0, err
		}
		_, err = io.Copy(io.Discard, response.Body)
		response.Body.Close()
		if err != nil {
			return 0, err
		}
		times[n] = time.Since(began)
	}
	slices.Sort(times)
	return times[len(times)/2], nil
}
