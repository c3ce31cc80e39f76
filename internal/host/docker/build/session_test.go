package build_test

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/internal/host/docker/build"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

func TestDockerWithoutSessionsGetsAdvice(t *testing.T) {
	docker := httptest.NewServer(http.NotFoundHandler())
	defer docker.Close()
	dir := t.TempDir()
	testenv.WriteFiles(t, dir, map[string]string{"Dockerfile": "FROM scratch\n"})
	_, err := build.Image(t.Context(), "tcp://"+docker.Listener.Addr().String(), build.Options{Context: dir, Dockerfile: "Dockerfile"})
	if err == nil || !strings.Contains(err.Error(), "build the image with docker build") {
		t.Errorf("got %v", err)
	}
}
