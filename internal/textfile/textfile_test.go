package textfile

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestReadDecodesAndNamesTheFile(t *testing.T) {
	file := filepath.Join(t.TempDir(), "token")
	for saved, want := range map[string]string{
		"key\n": "key\n", "\ufeffkey": "key", "\xff\xfek\x00e\x00y\x00": "key", "\x00k\x00e\x00y": "key", "key\x00": "",
	} {
		if err := os.WriteFile(file, []byte(saved), 0o600); err != nil {
			t.Fatal(err)
		}
		got, err := Read(file)
		if string(got) != want || (want == "" && (err == nil || !strings.Contains(err.Error(), file))) {
			t.Errorf("%q: got %q, %v, want %q", saved, got, err, want)
		}
	}
}
