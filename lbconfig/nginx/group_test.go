package nginx

import (
	"context"
	"os"
	"path/filepath"
	"testing"
)

// groupsContainer is a container whose every command prints the same text.
type groupsContainer string

func (c groupsContainer) Exec(context.Context, []string) ([]byte, int, error) {
	return []byte(c), 0, nil
}

func (groupsContainer) Signal(context.Context, string) error { return nil }

func TestWorkerGroupInAContainer(t *testing.T) {
	const groups = "root:x:0:\nnginx:x:101:\nweb:x:7:nginx\nnogroup:x:65534:\n"
	for _, tc := range []struct {
		conf, ids string
		want      int
	}{
		{"user nginx;", "0\n0\n", 101},
		{"# user a;\nuser nginx web;", "0\n0\n", 7},
		{"http { map $a $b { user nginx; } }", "0\n0\n", 65534},
		{"user nginx;", "1000\n1001\n", 1001},
		{"user other;", "0\n0\n", -1},
	} {
		m := mainConf{file: filepath.Join(t.TempDir(), "nginx.conf")}
		if err := os.WriteFile(m.file, []byte(tc.conf), 0o600); err != nil {
			t.Fatal(err)
		}
		got, err := groupID(t.Context(), Contained{Container: groupsContainer(tc.ids + groups)}, m.workerGroupNames())
		if (err != nil) != (tc.want < 0) || (err == nil && got != tc.want) {
			t.Errorf("%q: group %d, %v; want %d", tc.conf, got, err, tc.want)
		}
	}
}
