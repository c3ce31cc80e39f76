package main

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"
)

func TestGuardKeepsDockerOnThisMachine(t *testing.T) {
	listener, err := net.Listen("unix", filepath.Join(t.TempDir(), "s"))
	if err != nil {
		t.Fatal(err)
	}
	engine := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprintln(w, "engine:", r.URL.Query().Get("print"))
	}))
	if err := engine.Listener.Close(); err != nil {
		t.Fatal(err)
	}
	engine.Listener = listener
	engine.Start()
	defer engine.Close()
	g, err := startGuard(listener.Addr().String(), func() string { return "TestSample" })
	if err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := g.close(); err != nil {
			t.Error(err)
		}
	}()
	client := http.Client{Transport: &http.Transport{DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", g.socket)
	}}}

	for path, allowed := range map[string]bool{
		"/v1.41/images/create?fromImage=acme/web&tag=1":          false,
		"/images/create?fromImage=registry.example.com/web":      false,
		"/v1.41/distribution/acme/web:1/json":                    false,
		"/v1.41/images/acme/web/push":                            false,
		"/v1.41/build?print=Pulling+from+library/alpine":         false,
		"/v1.41/build?print=Step+1":                              true,
		"/v1.41/images/create?fromImage=127.0.0.1:1/web":         true,
		"/v1.41/images/create?fromSrc=-&repo=acme/web":           true,
		"/v1.41/distribution/localhost:5000/web:1/json":          true,
		"/v1.41/images/acme/distribution/web:1/json":             true,
		"/v1.41/containers/create?name=registry.example.com/web": true,
	} {
		response, err := client.Post("http://docker"+path, "", nil)
		var body []byte
		if err == nil {
			body, err = io.ReadAll(response.Body)
			response.Body.Close()
		}
		offenses := g.take()
		reached := err == nil && strings.HasPrefix(string(body), "engine:")
		if reached != allowed || (len(offenses) == 0) != allowed || (!allowed && !strings.Contains(offenses[0].Error(), "TestSample")) {
			t.Errorf("%s: got %q, %v and the offenses %v; allowed: %v", path, body, err, offenses, allowed)
		}
	}
}
