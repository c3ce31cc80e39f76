package remote

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestShellPassesPasswordScriptAndInput(t *testing.T) {
	dir := t.TempDir()
	for name, script := range map[string]string{
		"ssh":  `[ "$1" != -G ] || exit 0; echo "$*" >>"$0.calls"; shift $(($# - 1)); echo Welcome; exec sh -c "$1"`,
		"id":   "echo 1000",
		"sudo": `[ "$1" = -S ] && read -r password && [ "$password" = hidden ] || { echo Sorry >&2; exit 1; }; shift 4; exec "$@"`,
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte("#!/bin/sh\n"+script), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
	open := func(password string) (*Shell, error) {
		return OpenShell(t.Context(), Address{Host: "web1"}, os.Environ(), func() (string, error) { return password, nil })
	}
	if _, err := open("wrong"); err == nil || err.Error() != "Sorry" {
		t.Errorf("with a wrong password: %v", err)
	}
	s, err := open("hidden")
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	if out, err := s.Run(t.Context(), `echo "it's hidden"; cat`, strings.NewReader("\x00input")); err != nil || out != "it's hidden\n\x00input" {
		t.Errorf("output %q: %v", out, err)
	}
	if _, err := s.Run(t.Context(), "echo no space >&2; false", nil); err == nil || err.Error() != "no space" {
		t.Errorf("a failing script: %v", err)
	}
	if calls, err := os.ReadFile(filepath.Join(dir, "ssh.calls")); err != nil || strings.Contains(string(calls), "hidden") {
		t.Errorf("arguments %s: %v", calls, err)
	}
}
