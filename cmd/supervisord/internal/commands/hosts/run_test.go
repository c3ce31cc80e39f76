package hosts

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/cmd/supervisord/internal/cli"
)

func TestTokenFileWithSeveralLinesIsRejected(t *testing.T) {
	const token = "0123456789abcdef"
	for text, valid := range map[string]bool{token + "\r\n\r\n": true, "# note\n" + token + "\n": false} {
		f := runFlags{tokenFile: filepath.Join(t.TempDir(), "token"), logLevel: "info", logFormat: "text"}
		if err := os.WriteFile(f.tokenFile, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		err := f.complete(cli.Env{})
		if valid && (err != nil || f.options.Token != token) {
			t.Errorf("%q: the token is %q: %v", text, f.options.Token, err)
		}
		if !valid && (err == nil || !strings.Contains(err.Error(), "several lines") || strings.Contains(err.Error(), token)) {
			t.Errorf("%q: %v", text, err)
		}
	}
}
