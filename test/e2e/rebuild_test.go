package e2e_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"filippo.io/age"

	"github.com/supervisord/supervisord/backup/dump/dbtest"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/test/internal/releases"
)

// TestRebuild brings back a project of which only the files and a release's backups are left.
func TestRebuild(t *testing.T) {
	testenv.Full(t)
	t.Parallel()
	binary, _ := build(t)
	tools, laptop := toolImage(t), t.TempDir()
	s := newSite(t, binary, "1s")
	releases.Run(t, ".", "tar", "--no-same-owner", "-xzf", "testdata/backups-f2c5d376.tar.gz", "-C", laptop)
	d := &depot{vault: &vault{site: s, dir: filepath.Join(laptop, "backups")}}
	text, err := os.ReadFile(filepath.Join(laptop, "age.key"))
	d.must(err)
	key, err := age.ParseHybridIdentity(strings.TrimSpace(string(text)))
	d.must(err)
	d.key = key
	about := readStored(t, laptop)

	// The application exits unless the first thing that it sees is the restored file.
	const reader = `services:
  stored-reader:
    image: TOOLS
    command: [sh, -c, "test -f /data/a/one || exit 1; trap exit TERM; while sleep 0.2; do :; done"]
    volumes: ["files:/data:ro"]
`
	project := strings.NewReplacer("image: POSTGRES", "image: "+dbtest.PostgresImage(t), "TOOLS", tools, "DIR/", "", "CONTINUOUS", "continuous: true,",
		"TARGETS", fmt.Sprintf("to: [%s], encrypt_to: [%s], verify: never", d.dir, key.Recipient())).Replace(strings.Replace(storedFile, "services:\n", reader, 1))
	file := filepath.Join(laptop, "docker-compose.prod.yml")
	d.must(os.WriteFile(file, []byte("name: rebuilt\n"+project), 0o644))
	d.must(d.Start(d.ctx))

	for _, list := range [][]string{{"backup", "list", d.dir}, {"backup", "list", d.dir, "-f", file}} {
		d.runs(0, filepath.Join(d.dir, about.Cluster, "stored-db"), list...)
	}
	d.runs(0, about.Files, "backup", "list", filepath.Join(d.dir, about.Cluster, "stored-files"))
	d.runs(2, "--signed-by", "up", "-f", file, "--restore-from", d.dir)
	d.runs(1, "has no usable backups", "up", "-f", file, "--restore-from", d.dir+"/typo", "--trust")
	d.eventually("the other restores have failed too", func() string {
		for _, b := range d.backups("").Services {
			if b.Task != nil {
				return b.Task.ID
			}
		}
		return ""
	})
	if all := d.instances(); len(all) > 0 {
		t.Fatalf("%s has started without its data", all[0].Name)
	}

	out := d.runs(0, "is healthy", "up", "-f", file, "--restore-from", d.dir, "--signed-by", about.Signer)
	if strings.Contains(out, "stored-reader-1 failed") {
		t.Error("the application has started before its data was restored")
	}
	d.has("stored-files", listStoredFiles, "one\n'/data/a/one' 70:71 640 2\n'/data/link' -> 'a/one' 0:0 777 1")
	d.has("stored-command", "cat /data/note", "dumped")
	d.has("stored-db", storedSQL+"'TABLE t'", "first\nsecond")
	d.runs(4, "only a new cluster", "up", "-f", file, "--restore-from", d.dir, "--trust")
}
