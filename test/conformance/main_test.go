package conformance_test

import (
	"archive/tar"
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/supervisord/supervisord/internal/demo"
	"github.com/supervisord/supervisord/internal/demo/rig"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

// built holds what all scenarios share.
var built struct {
	dir                   string
	imageOnce, daemonOnce sync.Once
	image                 string
	imageErr, daemonErr   error
}

func TestMain(m *testing.M) {
	var err error
	if built.dir, err = os.MkdirTemp("", "supervisord-conformance-"); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	testenv.Main(m, func() error {
		err := os.RemoveAll(built.dir)
		if built.image != "" {
			err = errors.Join(err, demo.Image{}.Remove(context.Background(), built.image))
		}
		return err
	})
}

// daemon returns the path of the supervisord binary.
func daemon(t *testing.T) string {
	t.Helper()
	binary := filepath.Join(built.dir, "supervisord")
	built.daemonOnce.Do(func() {
		args := append(append([]string{"build"}, testenv.BuildFlags()...), "-o", binary, "../../cmd/supervisord")
		if out, err := exec.CommandContext(t.Context(), "go", args...).CombinedOutput(); err != nil {
			built.daemonErr = fmt.Errorf("build the daemon: %w: %s", err, out)
		}
	})
	if built.daemonErr != nil {
		t.Fatal(built.daemonErr)
	}
	return binary
}

// appImage returns the name of an image with testdata/app.
func appImage(t *testing.T) string {
	t.Helper()
	built.imageOnce.Do(func() { built.image, built.imageErr = importApp(t.Context()) })
	if built.imageErr != nil {
		t.Fatal(built.imageErr)
	}
	return built.image
}

func importApp(ctx context.Context) (string, error) {
	binary := filepath.Join(built.dir, "app")
	compile := exec.CommandContext(ctx, "go", "build", "-trimpath", "-buildvcs=false", "-o", binary, "./testdata/app")
	compile.Env = append(os.Environ(), "CGO_ENABLED=0")
	if out, err := compile.CombinedOutput(); err != nil {
		return "", fmt.Errorf("build the app: %w: %s", err, out)
	}
	program, err := os.ReadFile(binary)
	if err != nil {
		return "", err
	}
	var root bytes.Buffer
	archive := tar.NewWriter(&root)
	for name, data := range map[string][]byte{"app": program, "seed/file": []byte("from the image")} {
		err = errors.Join(err, archive.WriteHeader(&tar.Header{Name: name, Mode: 0o755, Size: int64(len(data))}))
		_, failed := archive.Write(data)
		err = errors.Join(err, failed)
	}
	if err := errors.Join(err, archive.Close(), os.WriteFile(binary+".tar", root.Bytes(), 0o644)); err != nil {
		return "", err
	}
	name := "supervisord-conformance:" + strings.ToLower(rand.Text()[:12])
	_, err = rig.Docker(ctx, "import", "--change", `ENTRYPOINT ["/app"]`, "--change", `CMD ["serve"]`, "--change", "ENV FROM_IMAGE=image OVERRIDDEN=image", binary+".tar", name)
	return name, err
}
