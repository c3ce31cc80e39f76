package conformance_test

import (
	"archive/tar"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

const mockCluster = "conformance"

// mockEngine serves the calls of a current Docker engine that create networks, volumes,
// containers and images. It has none of them, except for those named "existing". It
// returns its address, and writes each request to log.
func mockEngine(t *testing.T, log *testenv.Log) (host string, stop func()) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Api-Version", "1.51")
		w.Header().Set("Content-Type", "application/json")
		path := strings.TrimPrefix(r.URL.Path, "/v1.51")
		if path == "/session" {
			acceptSession(t, w)
			return
		}
		query, err := url.QueryUnescape(r.URL.RawQuery)
		body, bodyErr := readBody(r)
		if err := errors.Join(err, bodyErr); err != nil {
			t.Errorf("%s: %v", r.URL, err)
		}
		fmt.Fprintf(log, "%s %s?%s %s\n", r.Method, path, query, body)
		if path == "/exec/1/start" {
			acceptSession(t, w)
			return
		}
		status, response := mockResponse(r.Method, path, query)
		w.WriteHeader(status)
		fmt.Fprint(w, response)
	}))
	return "tcp://" + server.Listener.Addr().String(), server.Close
}

func mockResponse(method, path, query string) (status int, body string) {
	switch call := method + " " + path; {
	case call == "GET /networks" && strings.Contains(query, "existing"):
		return http.StatusOK, `[{"Name": "existing"}]`
	case call == "GET /networks", call == "GET /containers/json":
		return http.StatusOK, `[]`
	case strings.HasPrefix(call, "GET /volumes/") && path != "/volumes/existing":
		return http.StatusNotFound, `{"message": "no such volume"}`
	case call == "POST /build":
		return http.StatusOK, `{"id": "moby.image.id", "aux": {"ID": "sha256:1"}}`
	}
	return http.StatusOK, `{"Id": "1", "State": {}, "HostConfig": {}, "NetworkSettings": {}, "Config": {"Labels": {"io.supervisord.cluster": "` + mockCluster + `"}}}`
}

// readBody returns the body of a request. It lists the files of an archive.
func readBody(r *http.Request) (string, error) {
	if !strings.HasSuffix(r.URL.Path, "/archive") && !strings.HasSuffix(r.URL.Path, "/build") {
		body, err := io.ReadAll(r.Body)
		return string(body), err
	}
	var list strings.Builder
	for archive := tar.NewReader(r.Body); ; {
		h, err := archive.Next()
		if errors.Is(err, io.EOF) {
			return list.String(), nil
		}
		if err != nil {
			return "", err
		}
		text, err := io.ReadAll(archive)
		if err != nil {
			return "", err
		}
		fmt.Fprintf(&list, "file=%s uid=%d gid=%d mode=%o text=%s ", h.Name, h.Uid, h.Gid, h.Mode, text)
	}
}

// acceptSession accepts the connection that a build opens for BuildKit's calls, or a command for its output.
func acceptSession(t *testing.T, w http.ResponseWriter) {
	conn, _, err := http.NewResponseController(w).Hijack()
	if err != nil {
		t.Error(err)
		return
	}
	defer conn.Close()
	if _, err := io.WriteString(conn, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: h2c\r\n\r\n"); err != nil {
		t.Error(err)
	}
}
