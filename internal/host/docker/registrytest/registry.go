// Package registrytest provides a container image registry on a loopback
// address for tests. It serves the same image for every name and tag.
package registrytest

import (
	"archive/tar"
	"bytes"
	"crypto/rand"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
)

// Registry serves an image with one layer of random data.
type Registry struct {
	// Address is the registry's "IP:port", the prefix of its image names.
	Address string
	// User and Password, if set, are required from clients.
	User, Password string
	// Layer is the content of the layer.
	Layer []byte
	// Rest, if not nil, holds back the second half of the layer until it is
	// closed.
	Rest chan struct{}

	pulls            atomic.Int64
	config, manifest []byte
}

// New starts a registry that runs until the test ends.
func New(t testing.TB) *Registry {
	t.Helper()
	r := &Registry{}
	if err := r.fill(); err != nil {
		t.Fatal(err)
	}
	s := httptest.NewServer(r)
	t.Cleanup(s.Close)
	r.Address = s.Listener.Addr().String()
	return r
}

// Pulls returns the number of requests for the layer.
func (r *Registry) Pulls() int { return int(r.pulls.Load()) }

func digest(data []byte) string { return fmt.Sprintf("sha256:%x", sha256.Sum256(data)) }

func (r *Registry) fill() error {
	noise := make([]byte, 4<<20)
	rand.Read(noise)
	var layer bytes.Buffer
	w := tar.NewWriter(&layer)
	err := w.WriteHeader(&tar.Header{Name: "noise", Mode: 0o644, Size: int64(len(noise))})
	if err == nil {
		_, err = w.Write(noise)
	}
	if err := errors.Join(err, w.Close()); err != nil {
		return err
	}
	r.Layer = layer.Bytes()
	type object = map[string]any
	if r.config, err = json.Marshal(object{
		"architecture": runtime.GOARCH, "os": "linux", "config": object{"Cmd": []string{"/bin/true"}},
		"rootfs": object{"type": "layers", "diff_ids": []string{digest(r.Layer)}},
	}); err != nil {
		return err
	}
	const docker = "application/vnd.docker."
	r.manifest, err = json.Marshal(object{
		"schemaVersion": 2, "mediaType": docker + "distribution.manifest.v2+json",
		"config": object{"mediaType": docker + "container.image.v1+json", "size": len(r.config), "digest": digest(r.config)},
		"layers": []object{{"mediaType": docker + "image.rootfs.diff.tar", "size": len(r.Layer), "digest": digest(r.Layer)}},
	})
	return err
}

// ServeHTTP implements http.Handler.
func (r *Registry) ServeHTTP(w http.ResponseWriter, q *http.Request) {
	if user, password, _ := q.BasicAuth(); user != r.User || password != r.Password {
		w.Header().Set("WWW-Authenticate", `Basic realm="registry"`)
		http.Error(w, `{"errors": [{"code": "UNAUTHORIZED", "message": "log in first"}]}`, http.StatusUnauthorized)
		return
	}
	switch path := q.URL.Path; {
	case path == "/v2/":
	case strings.Contains(path, "/manifests/"):
		w.Header().Set("Content-Type", "application/vnd.docker.distribution.manifest.v2+json")
		w.Header().Set("Docker-Content-Digest", digest(r.manifest))
		send(w, r.manifest)
	case strings.HasSuffix(path, digest(r.config)):
		send(w, r.config)
	case strings.HasSuffix(path, digest(r.Layer)):
		r.pulls.Add(1)
		w.Header().Set("Content-Length", fmt.Sprint(len(r.Layer)))
		half := len(r.Layer) / 2
		send(w, r.Layer[:half])
		if r.Rest != nil {
			// This fails if the client has disconnected, as will the next
			// write.
			_ = http.NewResponseController(w).Flush()
			select {
			case <-r.Rest:
			case <-q.Context().Done():
				return
			}
		}
		send(w, r.Layer[half:])
	default:
		http.NotFound(w, q)
	}
}

// send writes a response, ignoring errors from a disconnected client.
func send(w http.ResponseWriter, data []byte) { _, _ = w.Write(data) }
