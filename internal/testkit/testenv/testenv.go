// Package testenv tells tests which tier they run in and which tools they can use.
//
// A test without a mark is quick and needs only Go. Any other test starts with a call of [MainJob], [CI],
// [Release] or [Full]. [TierVariable] selects the tier; without it, "go test" runs [TierCI], or [TierUnit]
// with -short. Tests are skipped only through this package.
package testenv

import (
	"cmp"
	"os"
	"os/exec"
	"path/filepath"
	"runtime/debug"
	"strings"
	"testing"
)

// Missing stops a test that lacks a prerequisite, which what describes. The test fails in CI and if the
// tier is named, because a skip would hide lost coverage. Otherwise, and always in [TierUnit], it is skipped.
func Missing(t testing.TB, what string) {
	t.Helper()
	if required(os.Getenv, currentTier()) {
		t.Fatalf("missing %s: run .ci/install %s as root", what, currentTier())
	}
	t.Skipf("missing %s", what)
}

func required(getenv func(string) string, tier Tier) bool {
	return tier != TierUnit && (getenv("CI") != "" || getenv(TierVariable) != "")
}

// Tool returns the path of an executable in PATH, /usr/sbin or /sbin. If there is
// none, it calls Missing.
func Tool(t testing.TB, name string) string {
	t.Helper()
	for _, candidate := range []string{name, filepath.Join("/usr/sbin", name), filepath.Join("/sbin", name)} {
		if path, err := exec.LookPath(candidate); err == nil {
			return path
		}
	}
	Missing(t, name)
	return ""
}

// DockerSocket returns the path of Docker's socket, or "" if DOCKER_HOST names no Unix socket.
func DockerSocket() string {
	if path, ok := strings.CutPrefix(cmp.Or(os.Getenv("DOCKER_HOST"), "unix:///var/run/docker.sock"), "unix://"); ok {
		return path
	}
	return ""
}

// Race reports whether the test binary was built with the race detector.
func Race() bool {
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return false
	}
	for _, s := range info.Settings {
		if s.Key == "-race" {
			return s.Value == "true"
		}
	}
	return false
}

// BuildFlags returns the "go build" flags for a binary under test. They match the
// Makefile's, so that the build cache is shared, and include -race if the test
// binary has it.
func BuildFlags() []string {
	flags := []string{"-trimpath", "-buildvcs=false", "-ldflags=-s -w"}
	if Race() {
		flags = append(flags, "-race")
	}
	return flags
}
