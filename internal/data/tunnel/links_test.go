package tunnel

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/google/renameio/v2"

	"github.com/supervisord/supervisord/internal/state"
)

func TestLinksFollowTheTaps(t *testing.T) {
	gateway := filepath.Join(t.TempDir(), "gateway")
	u := New(Options{Root: t.TempDir(), GatewayDir: func(state.Cluster) string { return gateway }})
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	const name = "tap-1.sock"
	// Neither the gateway nor the tap has started.
	must(u.linkLenders(state.Cluster{}, []string{name}))
	must(os.MkdirAll(gateway, 0o700))
	must(os.MkdirAll(u.Dir(""), 0o700))
	must(os.WriteFile(filepath.Join(gateway, "status.sock"), nil, 0o600))
	for _, tap := range []string{"the first tap", "its replacement"} {
		must(renameio.WriteFile(u.Dir(name), []byte(tap), 0o600))
		must(u.linkLenders(state.Cluster{}, []string{name}))
		if got, err := os.ReadFile(filepath.Join(gateway, name)); string(got) != tap {
			t.Errorf("the link leads to %q, %v; want %s", got, err, tap)
		}
	}
	must(u.linkLenders(state.Cluster{}, nil))
	if left, err := os.ReadDir(gateway); err != nil || len(left) != 1 || left[0].Name() != "status.sock" {
		t.Errorf("the gateway's directory has %v, %v", left, err)
	}
}
