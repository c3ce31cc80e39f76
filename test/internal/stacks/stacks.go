// Package stacks builds the images of the example stacks from Debian's packages. It is for the tests
// in the directories directly under test.
package stacks

import (
	"crypto/sha256"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/supervisord/supervisord/internal/demo/rig"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

// unpackedPackages is where .ci/install unpacks the Debian packages of the example stacks.
const unpackedPackages = "/var/cache/supervisord-test"

// importScript imports the directory $1 as the image $2, using the scratch directory $3. It
// adds what installing the packages would have created, and omits large files that no
// example uses, and links to them.
const importScript = `set -euo pipefail
cd "$3"
mkdir -m 1777 tmp
mkdir -m 755 etc
printf 'root:x:0:0::/:/bin/sh\nwww-data:x:33:33::/var/www:/bin/sh\n' >etc/passwd
printf 'root:x:0:\nwww-data:x:33:\n' >etc/group
chmod 644 etc/*
tar -c --exclude={./usr/share/{doc,man,locale},'./usr/*/perl*','./usr/bin/mariadb*',gconv,'*.po'} \
	--exclude={django/contrib,'nodejs/@'{types,babel},'nodejs/core-js*',wordpress/.htaccess,ca-bundle.crt} \
	-C "$1" . -C "$3" tmp etc/passwd etc/group |
	docker import -c 'ENV PATH=/usr/sbin:/usr/bin:/sbin:/bin' - "$2"`

var (
	fromInstruction = regexp.MustCompile(`(?m)^FROM .*$`)
	// installInstruction matches the instructions that download an example's dependencies.
	installInstruction = regexp.MustCompile(`(?m)^RUN (npm|pip) install .*$`)
	// exampleBuilds keeps parallel tests from building the same image twice.
	exampleBuilds sync.Mutex
)

// StandIn returns an image that stands in for an official one: the packages that
// .ci/install has unpacked under name, plus testdata/name.
func StandIn(t testing.TB, name string) string {
	t.Helper()
	root := filepath.Join(unpackedPackages, name)
	packages, err := os.ReadFile(filepath.Join(root, "packages"))
	if err != nil {
		testenv.Missing(t, "the packages in "+root)
	}
	base := cachedImage(t, "unpacked-"+name, append(packages, importScript...), func(tag string) *exec.Cmd {
		return exec.CommandContext(t.Context(), "bash", "-c", importScript, "import", root, tag, t.TempDir())
	})
	return Build(t, name, CopyDir(t, filepath.Join("../internal/stacks/testdata", name)), base)
}

// Build builds the Dockerfile in dir on another base image, which already has the
// dependencies. It rewrites the Dockerfile.
func Build(t testing.TB, name, dir, base string) string {
	t.Helper()
	file := filepath.Join(dir, "Dockerfile")
	recipe, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	recipe = installInstruction.ReplaceAll(fromInstruction.ReplaceAllLiteral(recipe, []byte("FROM "+base)), nil)
	if err := os.WriteFile(file, recipe, 0o644); err != nil {
		t.Fatal(err)
	}
	var sources []byte
	err = fs.WalkDir(os.DirFS(dir), ".", func(file string, e fs.DirEntry, err error) error {
		if err != nil || e.IsDir() || strings.HasPrefix(file, "docker-compose") {
			return err
		}
		text, err := os.ReadFile(filepath.Join(dir, file))
		sources = fmt.Appendf(sources, "%q %q\n", file, text)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return cachedImage(t, name, sources, func(tag string) *exec.Cmd {
		return exec.CommandContext(t.Context(), "docker", "build", "--force-rm", "--network", "none", "-t", tag, dir)
	})
}

// cachedImage returns an image whose tag is a digest of its sources. It runs the build
// command unless an earlier run has left the image.
func cachedImage(t testing.TB, name string, sources []byte, command func(tag string) *exec.Cmd) string {
	t.Helper()
	sum := sha256.Sum256(sources)
	tag := fmt.Sprintf("supervisord-test/%s:%x", name, sum[:6])
	exampleBuilds.Lock()
	defer exampleBuilds.Unlock()
	if _, err := rig.Docker(t.Context(), "image", "inspect", tag); err == nil {
		return tag
	}
	if out, err := command(tag).CombinedOutput(); err != nil {
		t.Fatalf("build %s: %v\n%s", tag, err, out)
	}
	return tag
}

// CopyDir returns a temporary copy of dir.
func CopyDir(t testing.TB, dir string) string {
	t.Helper()
	to := t.TempDir()
	if err := os.CopyFS(to, os.DirFS(dir)); err != nil {
		t.Fatal(err)
	}
	return to
}
