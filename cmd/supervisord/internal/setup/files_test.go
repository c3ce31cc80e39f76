package setup

import (
	"crypto/sha256"
	"fmt"
	"os/exec"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

func TestOtherPlatformsGetVerifiedReleaseFiles(t *testing.T) {
	const release = "supervisord-" + current + "-linux-arm64"
	const deb = "supervisord_0.21.0+20270101_amd64.deb"
	dir := t.TempDir()
	testenv.WriteFiles(t, dir, map[string]string{release + "/supervisord": "binary", deb: "package"})
	pack := exec.CommandContext(t.Context(), "sh", "-ec", "tar -czf $0.tar.gz $0; sha256sum *.gz *.deb >SHA256SUMS", release)
	pack.Dir = dir
	if out, err := pack.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	hosts := bare(2)
	hosts[0].Architecture = "arm64"
	hosts[1].Packaged = true
	plan := Decide(hosts, Options{Version: current})

	if _, failures := (Source{Platform: "linux/amd64"}).Load(plan); len(failures) != 2 || !strings.Contains(failures[0].Hint(), "--from") {
		t.Errorf("without a directory: %v", failures)
	}
	files, failures := Source{Dir: dir}.Load(plan)
	for n, want := range []string{"binary", "package"} {
		if files[kindOf(hosts[n])].checksum != fmt.Sprintf("%x", sha256.Sum256([]byte(want))) {
			t.Errorf("%s does not get the %s: %v", hosts[n].Name, want, failures)
		}
	}
	testenv.WriteFiles(t, dir, map[string]string{deb: "damaged"})
	if _, failures := (Source{Dir: dir}).Load(plan); !strings.Contains(fmt.Sprint(failures), "does not match its checksum") {
		t.Errorf("with a damaged package: %v", failures)
	}
}

func TestPlainBinaryNeedsNoRelease(t *testing.T) {
	dir := t.TempDir()
	testenv.WriteFiles(t, dir, map[string]string{"supervisord": "binary"})
	hosts := bare(1)
	files, failures := Source{Dir: dir + "/supervisord", Platform: "darwin/arm64"}.Load(Decide(hosts, Options{Version: current}))
	if files[kindOf(hosts[0])].checksum != fmt.Sprintf("%x", sha256.Sum256([]byte("binary"))) {
		t.Errorf("the host does not get the binary: %v", failures)
	}
}
