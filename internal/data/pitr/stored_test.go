package pitr

import (
	"encoding/json"
	"errors"
	"os/exec"
	"testing"

	"github.com/supervisord/supervisord/backup"
)

// A restore succeeds even if the library is not read, so TestReleasedBackupsRestore cannot check this.
func TestReleasedBaseBackupsKeepTheirLibrary(t *testing.T) {
	for commit, want := range map[string]string{"f2c5d376": "", "d2f6e704": "glibc"} {
		archive := "../../../test/e2e/testdata/backups-" + commit + ".tar.gz"
		text, err := exec.CommandContext(t.Context(), "tar", "-xzOf", archive, "--wildcards", "*/base_*.json").Output()
		var stored struct{ Manifest backup.Manifest }
		if err = errors.Join(err, json.Unmarshal(text, &stored)); err != nil {
			t.Fatal(err)
		}
		if got, err := libraryIn(stored.Manifest); got != want || err != nil {
			t.Errorf("the base backup of %s has the library %q, %v; want %q", commit, got, err, want)
		}
	}
}
