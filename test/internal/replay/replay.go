// Package replay makes the seeds of the simulation replay exactly.
//
// A synctest bubble has virtual time, but the Go runtime still orders goroutines, simultaneous
// timers, select cases and map entries at random. This package writes a build overlay that
// derives all of them from a seed. patches.go lists the changes, and testdata has the added files.
// The installed Go is not modified.
//
// Use the overlay only for the tests of [Package], and never with the race detector.
package replay

import (
	"cmp"
	"context"
	"embed"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// Package is the directory of the simulation, relative to the module's root.
const Package = "internal/node/sim"

//go:embed testdata/*.go
var added embed.FS

// goEnv holds variables of "go env".
type goEnv struct{ GOROOT, GOMOD, GOMODCACHE, GOVERSION string }

// Flags writes the overlay into dir and returns the build flags that apply it. The working directory
// must be inside the module. If the overlay does not fit the installed Go, Flags returns an error,
// and the simulation can still run on the stock runtime.
func Flags(ctx context.Context, dir string) ([]string, error) {
	out, err := Go(ctx, "env", "-json", "GOROOT", "GOMOD", "GOMODCACHE", "GOVERSION").Output()
	if err != nil {
		return nil, fmt.Errorf("go env: %w", err)
	}
	var env goEnv
	if err := json.Unmarshal(out, &env); err != nil {
		return nil, fmt.Errorf("go env: %w", err)
	}
	files, err := overlaidFiles(env)
	if err != nil {
		return nil, fmt.Errorf("the replay overlay does not fit %s: %w", env.GOVERSION, err)
	}
	overlay, err := write(dir, files)
	if err != nil {
		return nil, fmt.Errorf("write the replay overlay: %w", err)
	}
	flag := "-overlay=" + overlay
	build := []string{"build", flag}
	for _, p := range patches() {
		build = append(build, filepath.Dir(p.file))
	}
	if out, err := Go(ctx, build...).CombinedOutput(); err != nil {
		return nil, fmt.Errorf("the replay overlay does not fit %s: compile the standard library: %w\n%s", env.GOVERSION, err, out)
	}
	return []string{flag}, nil
}

// Go returns a go command. As in the Makefile, the variable GO overrides the executable.
func Go(ctx context.Context, args ...string) *exec.Cmd {
	return exec.CommandContext(ctx, cmp.Or(os.Getenv("GO"), "go"), args...)
}

// overlaidFiles maps the path of each changed or added file to its text.
func overlaidFiles(env goEnv) (map[string]string, error) {
	if env.GOMODCACHE != "" && strings.HasPrefix(env.GOROOT, filepath.Clean(env.GOMODCACHE)+"/") {
		return nil, errors.New("the toolchain is in the module cache, where go rejects overlays")
	}
	std := filepath.Join(env.GOROOT, "src")
	files := map[string]string{}
	for _, p := range patches() {
		path := filepath.Join(std, p.file)
		if files[path] == "" {
			text, err := os.ReadFile(path)
			if err != nil {
				return nil, err
			}
			files[path] = string(text)
		}
		if n := strings.Count(files[path], p.anchor); n != 1 {
			return nil, fmt.Errorf("%s contains %q %d times, expected once", p.file, p.anchor, n)
		}
		files[path] = strings.Replace(files[path], p.anchor, p.replacement, 1)
	}
	for name, path := range map[string]string{
		"runtime.go": filepath.Join(std, "runtime/replay.go"),
		"context.go": filepath.Join(std, "context/replay.go"),
		"sim.go":     filepath.Join(filepath.Dir(env.GOMOD), Package, "run_stock_test.go"),
	} {
		text, err := added.ReadFile("testdata/" + name)
		if err != nil {
			return nil, err
		}
		files[path] = string(text)
	}
	return files, nil
}

// write stores the files and their index in dir, and returns the absolute path of the index.
func write(dir string, files map[string]string) (string, error) {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return "", err
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return "", err
	}
	replace := map[string]string{}
	for path, text := range files {
		// The extension hides the file from Go's tools if dir is inside the module.
		replace[path] = filepath.Join(dir, strings.ReplaceAll(path, "/", "_")+".txt")
		if err := os.WriteFile(replace[path], []byte(text), 0o644); err != nil {
			return "", err
		}
	}
	index, err := json.Marshal(struct{ Replace map[string]string }{replace})
	if err != nil {
		return "", err
	}
	path := filepath.Join(dir, "overlay.json")
	return path, os.WriteFile(path, index, 0o644)
}
