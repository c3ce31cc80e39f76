package deploy_test

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/supervisord/supervisord/cmd/supervisord/internal/commands"
	"github.com/supervisord/supervisord/cmd/supervisord/internal/commands/deploy"
	"github.com/supervisord/supervisord/internal/base/imagestream"
	"github.com/supervisord/supervisord/internal/server"
	"github.com/supervisord/supervisord/internal/server/apitest"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

// This test builds with real Docker.
func TestUploadChecksThePlatformAndFallsBackToAllLayers(t *testing.T) {
	testenv.CI(t)
	const repository = "supervisord-test-uploaded"
	t.Cleanup(func() {
		const remove = `docker images --format '{{.Repository}}:{{.Tag}}' "$1" | xargs -r docker rmi`
		if out, err := exec.Command("sh", "-ec", remove, "sh", repository).CombinedOutput(); err != nil {
			t.Errorf("remove the images: %v: %s", err, out)
		}
	})
	dir := t.TempDir()
	file := filepath.Join(dir, "compose.yml")
	if err := errors.Join(
		os.WriteFile(file, []byte("services: {backend: {image: "+repository+":1, build: .}}"), 0o644),
		os.WriteFile(filepath.Join(dir, "Dockerfile"), []byte("FROM scratch\nCOPY Dockerfile /a\nCOPY compose.yml /b\n"), 0o644),
	); err != nil {
		t.Fatal(err)
	}
	example, host := apitest.Example(), &forgetfulHost{}
	backend := example.API()
	backend.UploadBackend = host
	h, err := server.Handler(backend, server.Options{Log: slog.New(slog.DiscardHandler), Now: example.Now, Trusted: true})
	if err != nil {
		t.Fatal(err)
	}
	server := httptest.NewServer(h)
	defer server.Close()
	upload := func(platform string, wantCode int, want string) {
		t.Helper()
		if _, err := deploy.BuildAll(t.Context(), deploy.BuildOptions{File: file, Platform: platform, Tell: func(string, string) {}}); err != nil {
			t.Fatal(err)
		}
		var out strings.Builder
		args := []string{"deploy", "--url", server.URL, "--image", "backend=" + repository + ":1", "--upload", "--detach"}
		if code := (commands.Program{Args: args, Stdout: &out, Stderr: &out}).Run(t.Context()); code != wantCode || !strings.Contains(out.String(), want) {
			t.Errorf("exit code %d, want %d and %q: %s", code, wantCode, want, &out)
		}
	}
	upload("linux/s390x", 4, "the image is for linux/s390x")
	upload("", 0, "2 of 2 layers")
	c, _ := example.Current()
	if image := c.Spec.Services["backend"].Container.Image; c.Spec.Revision != 2 || !strings.HasPrefix(image, repository+":1-") {
		t.Errorf("revision %d has the image %s", c.Spec.Revision, image)
	}
	host.Mu.Lock()
	defer host.Mu.Unlock()
	if !slices.Equal(host.Omitted, []int{1, 0}) {
		t.Errorf("the uploads omitted %v layers, want [1 0]", host.Omitted)
	}
}

// forgetfulHost claims to have an image's first layer, and then rejects an upload without it.
type forgetfulHost struct {
	Mu      sync.Mutex
	Omitted []int
}

func (*forgetfulHost) KnownLayers(_ context.Context, _ string, layers []string) (bool, int, error) {
	return false, min(1, len(layers)), nil
}

func (h *forgetfulHost) ReceiveImage(_ context.Context, name string, from io.Reader) error {
	u, err := imagestream.Receive(from)
	if err != nil {
		return err
	}
	h.Mu.Lock()
	defer h.Mu.Unlock()
	h.Omitted = append(h.Omitted, len(u.Omitted))
	if err := u.Archive(io.Discard, name, nil); err != nil || len(u.Omitted) == 0 {
		return err
	}
	return errors.New("layer not found")
}
