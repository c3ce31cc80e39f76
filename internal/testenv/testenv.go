// Package testenv tells tests which tier they run in and which tools they can use.
//
// There are three tiers. "make unit" passes -short and needs only Go. "make test"
// adds the tests that use a real engine, nginx and databases. "make test-full" adds
// the slow scenarios.
package testenv

import (
	"os"
	"os/exec"
	"path/filepath"
	"runtime/debug"
	"testing"
)

// IsFull reports whether the slow scenarios of "make test-full" are enabled.
func IsFull() bool { return os.Getenv("SUPERVISORD_TEST_FULL") == "1" }

// Full skips the test unless SUPERVISORD_TEST_FULL=1, which "make test-full" sets.
func Full(t testing.TB) {
	t.Helper()
	if !IsFull() {
		t.Skip("slow scenario: run make test-full, or set SUPERVISORD_TEST_FULL=1")
	}
}

// Long skips a test that takes several seconds under "make unit", which is meant to end within a minute.
func Long(t testing.TB) {
	t.Helper()
	if testing.Short() {
		t.Skip("takes several seconds: run make test, or omit -short")
	}
}

// Missing stops a test that lacks a prerequisite, which what describes. The test
// fails in CI and under "make test", where a skip would hide lost coverage.
// Otherwise, and always with -short, it is skipped.
func Missing(t testing.TB, what string) {
	t.Helper()
	if required(os.Getenv, testing.Short()) {
		t.Fatalf("missing %s: run .ci/install test", what)
	}
	t.Skipf("missing %s", what)
}

func required(getenv func(string) string, short bool) bool {
	return !short && (getenv("CI") != "" || getenv("SUPERVISORD_TEST_STRICT") == "1")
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
