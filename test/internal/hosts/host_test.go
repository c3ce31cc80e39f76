package hosts

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// mockDocker stores each container as a file in the directory running or paused. The container
// helper exits once it has been listed, and the container stuck cannot be paused.
const mockDocker = `#!/bin/sh
verb=$1 status=0; shift
case $verb in
ps) ls running | grep -vx host; rm -f running/helper ;;
pause) for id; do [ $id != stuck ] && mv running/$id paused && echo $id || status=1; done ;;
unpause) mv paused/$1 running || status=1 ;;
esac
exit $status
`

func mockHost(t *testing.T, containers ...string) *Host {
	t.Helper()
	dir := t.TempDir()
	t.Chdir(dir)
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
	const setup = `cat >docker; chmod +x docker; mkdir running paused; cd running; touch host "$@"`
	h := &Host{container: "host", Shell: func(_ bool, argv []string) []string { return argv }}
	if _, err := h.Feed(t.Context(), strings.NewReader(mockDocker), append([]string{"sh", "-ec", setup, "sh"}, containers...)...); err != nil {
		t.Fatal(err)
	}
	return h
}

func expectContainers(t *testing.T, want string) {
	t.Helper()
	if got, err := filepath.Glob("*/*"); err != nil || strings.Join(got, " ") != want {
		t.Errorf("got %v, %v; want %s", got, err, want)
	}
}

func TestFreezeWhileAContainerExits(t *testing.T) {
	thaw, err := mockHost(t, "db", "helper").Freeze(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	expectContainers(t, "paused/db paused/host")
	if err := thaw(t.Context()); err != nil {
		t.Fatal(err)
	}
	expectContainers(t, "running/db running/host")
}

func TestFreezeFailsIfAContainerKeepsRunning(t *testing.T) {
	if _, err := mockHost(t, "db", "stuck").Freeze(t.Context()); err == nil {
		t.Error("the host counts as frozen")
	}
}
