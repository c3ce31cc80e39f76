package e2e_test

import (
	"bytes"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/internal/project/specsync"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

// newCheckout returns a client with the given files, and a daemon that has yet to start. PROJECT and
// IMAGE stand for the project's name and an image.
func newCheckout(t *testing.T, files map[string]string) *laptop {
	binary, image := build(t)
	l := &laptop{storageSite: storageSite{newSite(t, binary, "1s")}, dir: t.TempDir(), environ: []string{"HOME=" + t.TempDir()}}
	for name, text := range files {
		if err := os.MkdirAll(filepath.Dir(filepath.Join(l.dir, name)), 0o755); err != nil {
			t.Fatal(err)
		}
		l.save(l.dir, name, strings.NewReplacer("PROJECT", l.project(), "IMAGE", image).Replace(text))
	}
	l.save(l.Dir, "docker-compose.prod.yml", specsync.Placeholder)
	return l
}

func (l *laptop) startDaemon() {
	l.t.Helper()
	if err := l.Start(l.ctx); err != nil {
		l.t.Fatal(err)
	}
}

// rejected runs a command in the project directory, which must exit with code 4 and replace nothing.
func (l *laptop) rejected(output string, args ...string) {
	l.t.Helper()
	before := l.container("front")
	cmd := exec.CommandContext(l.ctx, l.Binary, append(args, "--socket", l.Socket())...)
	cmd.Dir, cmd.Env = l.dir, l.environ
	out, err := cmd.CombinedOutput()
	exit, failed := errors.AsType[*exec.ExitError](err)
	if !failed || exit.ExitCode() != 4 || !strings.Contains(string(out), output) || bytes.Contains(out, []byte(projectMarker)) {
		l.t.Fatalf("%v: %v, want code 4, %q and no secret in:\n%s", args, err, output, out)
	}
	if l.container("front") != before {
		l.t.Fatalf("%v replaced the instance", args)
	}
}

const frontFile = `name: PROJECT
services:
  front:
    deploy: {update_config: {monitor: 10ms}}
`

func TestDevelopmentValuesDoNotReachProduction(t *testing.T) {
	testenv.Full(t)
	t.Parallel()
	l := newCheckout(t, map[string]string{
		"docker-compose.prod.yml": frontFile + "    image: IMAGE\n    environment: [DB_PASSWORD]\n",
		".env":                    "DB_PASSWORD=dev-m4rker\n",
	})
	text, err := os.ReadFile(filepath.Join(l.dir, "docker-compose.prod.yml"))
	if err != nil {
		t.Fatal(err)
	}
	l.save(l.Dir, "docker-compose.prod.yml", string(text))
	l.save(l.Dir, ".env", "DB_PASSWORD=production-m4rker\n")
	l.startDaemon()
	l.awaitHealthy(1)

	l.rejected("DB_PASSWORD in .env (last set on a host)", "deploy", "--dry-run")
	l.rejected("--overwrite .env", "deploy", "-f", "docker-compose.prod.yml")
	l.has("front", "", "DB_PASSWORD=production-m4rker")

	l.succeeds("changed variables: DB_PASSWORD", "deploy", "--overwrite", ".env")
	l.has("front", "", "DB_PASSWORD=dev-m4rker")
	l.eventually("the host's file is saved", func() string {
		saved, err := filepath.Glob(filepath.Join(l.Dir, ".env.replaced-*"))
		if err != nil || len(saved) != 1 {
			return "not yet"
		}
		return ""
	})
}

func TestDirectoryTravelsWithRevision(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	const file = frontFile + "    image: IMAGE\n    volumes: [./conf.d:/conf.d:ro]\n"
	l := newCheckout(t, map[string]string{
		"docker-compose.prod.yml": file, "conf.d/a.conf": "a-1", "conf.d/sub/b.conf": "b-1",
		"large.yml": strings.Replace(file, "./conf.d", "./large", 1), "large/data": strings.Repeat("x", 300<<10),
	})
	l.startDaemon()
	l.succeeds("revision 1", "up")
	l.has("front", "/conf.d/sub/b.conf", "b-1")
	l.succeeds("nothing to deploy", "up")

	l.save(l.dir, "conf.d/a.conf", "a-2")
	l.succeeds("changed files: conf.d/a.conf", "up")
	l.has("front", "/conf.d/a.conf", "a-2")

	l.rejected("mount an empty directory: large for front", "up", "-f", "large.yml")

	l.succeeds("taking back files: conf.d/a.conf", "rollback")
	l.has("front", "/conf.d/a.conf", "a-1")
}

func TestUpKeepsTheLastBuild(t *testing.T) {
	testenv.Full(t)
	t.Parallel()
	l := newCheckout(t, map[string]string{
		"docker-compose.prod.yml": frontFile + "    image: localhost:1/PROJECT\n    build: .\n    environment: [COLOR]\n",
		"Dockerfile":              "FROM IMAGE\nCOPY code.txt /code.txt\n", "code.txt": "old code", ".env": "COLOR=red\n",
	})
	repository := "localhost:1/" + l.project()
	t.Cleanup(func() { untagAll(t, repository) })
	l.docker("build", "--tag", repository, l.dir)
	l.environ = os.Environ()
	l.startDaemon()
	l.save(l.dir, "code.txt", "new code")
	l.succeeds("revision 1", "up", "--build")
	l.succeeds("nothing to deploy", "up")

	l.save(l.dir, ".env", "COLOR=blue\n")
	l.succeeds("front keeps its last build", "deploy", "--dry-run")
	l.succeeds("front keeps its last build", "up")
	l.has("front", "", "COLOR=blue")
	l.has("front", "/code.txt", "new code")
}
