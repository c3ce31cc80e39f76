package docker

import (
	"encoding/json"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"path"
	"slices"
	"sync"
	"testing"

	"github.com/docker/docker/api/types/volume"
)

// volumeServer is a Docker API that has only volumes. It ignores filters, and cannot remove the volume "busy".
type volumeServer struct {
	t       *testing.T
	volumes []*volume.Volume
	mu      sync.Mutex
	removed []string
}

func (s *volumeServer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	s.mu.Lock()
	defer s.mu.Unlock()
	w.Header().Set("Api-Version", "1.44")
	dir, name := path.Split(r.URL.Path)
	at := slices.IndexFunc(s.volumes, func(v *volume.Volume) bool { return v.Name == name })
	var err error
	switch {
	case path.Base(dir) != "volumes":
		err = json.NewEncoder(w).Encode(volume.ListResponse{Volumes: s.volumes})
	case at < 0:
		http.NotFound(w, r)
	case r.Method == http.MethodGet:
		err = json.NewEncoder(w).Encode(s.volumes[at])
	case name == "busy":
		http.Error(w, "volume is in use", http.StatusConflict)
	default:
		s.removed = append(s.removed, name)
	}
	if err != nil {
		s.t.Error(err)
	}
}

func (s *volumeServer) expectRemoved(want ...string) {
	s.t.Helper()
	s.mu.Lock()
	defer s.mu.Unlock()
	if !slices.Equal(s.removed, want) {
		s.t.Errorf("removed %v, want %v", s.removed, want)
	}
}

// serveVolumes returns a server and its client in cluster c.
func serveVolumes(t *testing.T, volumes ...*volume.Volume) (*volumeServer, Data) {
	s := &volumeServer{t: t, volumes: volumes}
	docker := httptest.NewServer(s)
	t.Cleanup(docker.Close)
	e, err := Dial(t.Context(), Options{Host: "tcp://" + docker.Listener.Addr().String(), Cluster: "c", Log: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := e.Close(); err != nil {
			t.Error(err)
		}
	})
	return s, Data{engine: e}
}

func labeledVolume(name, cluster, task string) *volume.Volume {
	return &volume.Volume{Name: name, Labels: map[string]string{LabelCluster: cluster, LabelTask: task}}
}

func TestOnlyVolumesOfThisClusterAreRemoved(t *testing.T) {
	s, data := serveVolumes(t, labeledVolume("own", "c", ""), labeledVolume("busy", "c", ""), labeledVolume("foreign", "other", ""))
	for name, succeeds := range map[string]bool{"own": true, "missing": true, "busy": false, "foreign": false} {
		if err := data.RemoveVolume(t.Context(), name); (err == nil) != succeeds {
			t.Errorf("%s: got %v, want success: %t", name, err, succeeds)
		}
	}
	s.expectRemoved("own")
}

func TestTaskRemovesOnlyItsTemporaryVolumes(t *testing.T) {
	for task, want := range map[string][]string{"db.1": {"first"}, "": {"first", "second"}} {
		s, data := serveVolumes(t, labeledVolume("first", "c", "db.1"), labeledVolume("second", "c", "db.2"))
		if err := data.RemoveTemporary(t.Context(), task); err != nil {
			t.Error(err)
		}
		s.expectRemoved(want...)
	}
}
