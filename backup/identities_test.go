package backup_test

import (
	"os"
	"path/filepath"
	"testing"

	"filippo.io/age"

	"github.com/supervisord/supervisord/backup"
)

func TestPastedIdentityMayHaveSpaces(t *testing.T) {
	//lint:ignore SA1019 Most existing keys are of this kind.
	key, err := age.GenerateX25519Identity()
	if err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(t.TempDir(), "key.txt")
	if err := os.WriteFile(file, []byte("  # created today\r\n \r\n  "+key.String()+" \r\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	keys, err := backup.Identities(file)
	if err != nil || len(keys) != 1 || keys[0].(*age.X25519Identity).String() != key.String() {
		t.Errorf("got %d keys, %v; want the pasted key", len(keys), err)
	}
}
