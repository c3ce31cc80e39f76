package commands

import (
	"context"
	"io"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/supervisord/supervisord/cmd/supervisord/internal/cli"
	"github.com/supervisord/supervisord/supervisor/membership"
)

func TestAFailedJoinRestoresAnUnusedHost(t *testing.T) {
	dir := t.TempDir()
	var verbs []string
	if err := os.WriteFile(filepath.Join(dir, "keys"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	o := membership.JoinOptions{StateDir: dir, To: "127.0.0.1:1", Token: "mistyped"}
	_, err := joinInstead(t.Context(), cli.Env{Err: io.Discard}, o, func(_ context.Context, verb string) error {
		verbs = append(verbs, verb)
		return nil
	})
	if restored := exists(filepath.Join(dir, "keys")); err == nil || !restored || !slices.Equal(verbs, []string{"stop", "start"}) {
		t.Errorf("the state is restored: %t, systemctl %v: %v", restored, verbs, err)
	}
}
