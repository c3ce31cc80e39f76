package volumetool

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

func oldFiles() map[string]string { return map[string]string{"both": "old", "dir/only old": "o"} }
func newFiles() map[string]string { return map[string]string{"both": "new", "dir/only new": "n"} }

// staged returns a swap that is ready for OpSwap.
func staged(t *testing.T, inside bool) Swap {
	t.Helper()
	base := t.TempDir()
	w := Swap{Live: filepath.Join(base, "live"), Staged: filepath.Join(base, "staged"), Tag: "1", Create: !inside, Inside: inside}
	write(t, w.Live, oldFiles())
	if !inside {
		w = succeed(t, Request{Op: OpStage, Swaps: []Swap{w}}, nil, nil).Swaps[0]
	}
	if w.Inside != inside {
		testenv.Missing(t, "a temporary directory on a file system that can exchange directories")
	}
	write(t, w.Staged, newFiles())
	must(t, os.Chmod(w.Staged, 0o750))
	return succeed(t, Request{Op: OpSettle, Swaps: []Swap{w}}, nil, nil).Swaps[0]
}

func wantFiles(t *testing.T, dir string, want map[string]string) {
	t.Helper()
	if diff := cmp.Diff(want, contents(t, dir)); diff != "" {
		t.Errorf("%s (-want +got):\n%s", dir, diff)
	}
}

// wantSwapped checks that the new files are live and the old ones are kept.
func wantSwapped(t *testing.T, w Swap) {
	t.Helper()
	live := newFiles()
	if w.Inside {
		for name, text := range oldFiles() {
			live[w.Before()+"/"+name] = text
		}
	} else {
		wantFiles(t, w.Staged, oldFiles())
	}
	wantFiles(t, w.Live, live)
	if info, err := os.Stat(w.Live); err != nil || info.Mode().Perm() != 0o750 {
		t.Errorf("the live directory: %v, %v", info, err)
	}
}

func TestSwapKeepsTheOldDataAndCanBeRepeated(t *testing.T) {
	all := []Swap{staged(t, false), staged(t, true)}
	for _, op := range []Op{OpSwap, OpSwap, OpDiscard} {
		succeed(t, Request{Op: op, Swaps: all}, nil, nil)
		for _, w := range all {
			wantSwapped(t, w)
		}
	}
	if !succeed(t, Request{Op: OpDiscard, Swaps: all}, nil, nil).Swaps[0].Kept {
		t.Error("the directory with the old data is not reported as kept")
	}
}

func TestInterruptedSwapContinues(t *testing.T) {
	move := func(from, to, name string) error {
		return os.Rename(filepath.Join(from, name), filepath.Join(to, name))
	}
	steps := []func(Swap) error{
		func(w Swap) error { return os.Mkdir(w.leaving(), 0o700) },
		func(w Swap) error { return move(w.Live, w.leaving(), "both") },
		func(w Swap) error { return move(w.Live, w.leaving(), "dir") },
		func(w Swap) error { return os.Rename(w.leaving(), w.before()) },
		func(w Swap) error { return move(w.arrived(), w.Live, "both") },
		func(w Swap) error { return move(w.arrived(), w.Live, "dir") },
	}
	for done := range len(steps) + 1 {
		forward, back := staged(t, true), staged(t, true)
		for _, step := range steps[:done] {
			must(t, step(forward), step(back))
		}
		succeed(t, Request{Op: OpSwap, Swaps: []Swap{forward}}, nil, nil)
		wantSwapped(t, forward)
		must(t, new(session).backward(back), new(session).discard(&back))
		wantFiles(t, back.Live, oldFiles())
	}
}

func TestFailedSwapPutsAllOldDataBack(t *testing.T) {
	all := []Swap{staged(t, false), staged(t, true), staged(t, false)}
	must(t, os.RemoveAll(all[2].Staged))
	if _, err := serve(t, Request{Op: OpSwap, Swaps: all}, nil, nil); !errors.Is(err, ErrNotSwapped) {
		t.Fatalf("got %v, want ErrNotSwapped", err)
	}
	succeed(t, Request{Op: OpDiscard, Swaps: all}, nil, nil)
	for _, w := range all {
		wantFiles(t, w.Live, oldFiles())
	}
	if _, err := os.Stat(all[0].Staged); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("the staged directory remains: %v", err)
	}
}

func TestStagingHandlesUnusualDirectories(t *testing.T) {
	base := t.TempDir()
	at := func(name string) string { return filepath.Join(base, name) }
	write(t, base, map[string]string{"real/f": "", "file": "", "taken/theirs": "x"})
	must(t, os.Symlink("real", at("link")))
	stage := func(live, staged string) (Swap, error) {
		w := Swap{Live: at(live), Staged: at(staged), Create: true}
		return w, new(session).stage(&w)
	}
	if w, err := serve(t, Request{Op: OpStage, Swaps: []Swap{{Live: at("link"), Staged: at("s1"), Create: true}}}, nil, nil); err != nil || !w.Swaps[0].Inside {
		t.Errorf("a symbolic link would be replaced: %+v, %v", w, err)
	}
	if _, err := stage("file", "s2"); err == nil {
		t.Error("a single file was accepted")
	}
	w, err := stage("real", "taken")
	if must(t, new(session).discard(&w)); err == nil || contents(t, at("taken"))["theirs"] != "x" {
		t.Errorf("an existing directory was used or emptied: %v", err)
	}
	absent := succeed(t, Request{Op: OpStage, Swaps: []Swap{{Live: at("gone"), Staged: at("s3"), Create: true}}}, nil, nil).Swaps
	write(t, at("s3"), newFiles())
	succeed(t, Request{Op: OpSwap, Swaps: absent}, nil, nil)
	wantFiles(t, at("gone"), newFiles())
}
