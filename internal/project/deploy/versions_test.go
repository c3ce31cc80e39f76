package deploy_test

import (
	"context"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/internal/project/deploy"
	"github.com/supervisord/supervisord/internal/state"
)

// fetchedImages records the images that a host has fetched.
type fetchedImages struct {
	has map[string]bool
}

func (f fetchedImages) Fetch(_ context.Context, image string) error {
	f.has[image] = true
	return nil
}

// Pinning does not pull an image that has a digest, and its tag may lack the minor version.
func TestVersionOfAnAbsentImageIsNotTakenFromItsTag(t *testing.T) {
	const old, next = "127.0.0.1:1/mysql:5.7", "127.0.0.1:1/mysql:8@sha256:00"
	images := fetchedImages{has: map[string]bool{}}
	r := &deploy.Releases{Images: images, ImageEnvironment: func(_ context.Context, image string) []string {
		if image == next && images.has[image] {
			return []string{"MYSQL_VERSION=8.4.3-1.el9"}
		}
		return nil
	}}
	spec := func(image string) state.Spec {
		s := state.Service{Name: "db", Hash: image, Replicas: 1, Stateful: true}
		s.Container = state.Container{Image: image, Mounts: []state.Mount{{Type: "volume", Source: "db", Target: "/var/lib/mysql"}}}
		return state.Spec{Services: map[string]state.Service{"db": s}}
	}
	c, record := state.New(), state.Storage{Service: "db", Type: "volume", Source: "db", Target: "/var/lib/mysql", Served: true}
	c.Spec, c.Storage = spec(old), c.Storage.Put(record.Key(), record)
	if err := r.CheckVersions(t.Context(), c, spec(next)); err == nil || !strings.Contains(err.Error(), "through MySQL 8.0") {
		t.Errorf("the check: %v", err)
	}
}
