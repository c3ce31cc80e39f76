package notify

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
)

func TestSecretFilesAreDecoded(t *testing.T) {
	file := filepath.Join(t.TempDir(), "token")
	for saved, want := range map[string]string{
		"\ufeffkey\r\n": "key", "\xff\xfek\x00e\x00y\x00\r\x00\n\x00": "key",
		// Signing keys may be random bytes.
		"\x9c\x00\r\xf1": "\x9c\x00\r\xf1", "\x9c\r\xf1": "\x9c\r\xf1",
	} {
		if err := os.WriteFile(file, []byte(saved), 0o600); err != nil {
			t.Fatal(err)
		}
		if got, err := readSecret(file); got != want || err != nil {
			t.Errorf("%q: got %q, %v, want %q", saved, got, err, want)
		}
	}
}

func TestErrorsGetTheCommonRedactionMark(t *testing.T) {
	err := secrets{token: "hunter22"}.redact(errors.New("401: hunter22 is not valid"))
	if want := "401: [redacted] is not valid"; err.Error() != want {
		t.Errorf("got %q, want %q", err, want)
	}
}
