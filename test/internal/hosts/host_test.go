package hosts

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// mockDocker stores each container as a file in the directory running or paused. The container
// helper exits once it has been listed, and stuck cannot be paused. The container killed cannot be
// unpaused, and is listed once more after an attempt.
const mockDocker = `#!/bin/sh
verb=$1 status=0; shift
case "$verb $*" in
ps*paused*) for id in $(ls paused); do case "$*" in *id=$id*) echo $id; esac; done; [ ! -s paused/killed ] || rm paused/killed ;;
ps*) ls running | grep -vx host; rm -f running/helper ;;
pause*) for id; do [ $id != stuck ] && mv running/$id paused && echo $id || status=1; done ;;
unpause*) for id; do
	if [ $id = killed ] && [ -e paused/killed ]; then echo tried >paused/killed; false; else mv paused/$id running; fi || status=1
done ;;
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

func TestFreezeWhileContainersExit(t *testing.T) {
	h := mockHost(t, "db", "helper", "killed", "parked")
	if _, err := h.Exec(t.Context(), "docker", "pause", "parked"); err != nil {
		t.Fatal(err)
	}
	thaw, err := h.Freeze(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	expectContainers(t, "paused/db paused/host paused/killed paused/parked")
	if err := thaw(t.Context()); err != nil {
		t.Fatal(err)
	}
	expectContainers(t, "paused/parked running/db running/host")
}

func TestFreezeFailsIfAContainerKeepsRunning(t *testing.T) {
	h := mockHost(t, "db", "stuck")
	ctx, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	if _, err := h.Freeze(ctx); err == nil {
		t.Error("the host counts as frozen")
	}
}
