// Package crashtest interrupts or fails each file operation of a scenario in turn, and checks what
// is left. It runs the scenario in a copy of the test process under ptrace, so it needs no hooks in
// the product, and covers libraries too.
//
// A kill keeps the page cache, so it does not show what a power loss would discard. For that,
// Scenario.Durable checks the order of the operations.
package crashtest

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

// A Scenario changes the files in a directory.
type Scenario struct {
	// Prepare creates the initial files. It may be nil.
	Prepare func(t *testing.T, dir string)
	// Run runs in a child process. It calls ack after each step that has succeeded, and returns the
	// error of the first step that fails. It must neither hang nor panic.
	Run func(dir string, ack func()) error
	// Check opens the directory after Run has acknowledged a number of steps. The next step may have
	// taken effect too.
	Check func(t *testing.T, dir string, acked int)
	// Durable requires that each write, rename and new directory is synced before the next ack.
	Durable bool
}

// kind is a kind of file operation.
type kind string

const (
	create  kind = "create"
	mkdir   kind = "mkdir"
	write   kind = "write"
	resize  kind = "resize"
	rename  kind = "rename"
	sync    kind = "sync"
	remove  kind = "remove"
	chmod   kind = "chmod"
	ackStep kind = "ack"
)

// An operation is a system call that changes the scenario's directory, or an ack. The path of a
// rename is its destination.
type operation struct {
	kind kind
	path string
}

// A fault is what happens to an operation.
type fault string

const (
	// killed processes exit before the operation, and torn ones after half of a write.
	killed fault = "killed"
	torn   fault = "torn"
	// ioError fails one operation.
	ioError fault = "EIO"
	// diskFull fails the operation and all later ones that need space. A write stores its first half.
	diskFull fault = "ENOSPC"
)

func (f fault) applies(k kind) bool {
	switch f {
	case killed:
		// A kill before a sync or a chmod leaves the same data as a kill after it.
		return k != ackStep && k != sync && k != chmod
	case torn:
		return k == write
	case diskFull:
		return k != ackStep && k != remove && k != chmod
	}
	return f == ioError && k != ackStep
}

// An outcome describes one run of the child.
type outcome struct {
	// operations lists those up to the fault, and hit is the one that got the fault.
	operations []operation
	hit        operation
	// exit is the exit code, or -1 after a kill.
	exit int
}

const (
	dirVariable = "CRASHTEST_DIR"
	// exitFailed is the child's exit code if Run returns an error.
	exitFailed = 3
	// raceStride is the distance between the operations that are tried under the race detector, which is slow.
	raceStride = 23
)

// Run tests a scenario. The test must do nothing else, because the child runs it again.
func Run(t *testing.T, s Scenario) {
	if dir := os.Getenv(dirVariable); dir != "" {
		must(t, selectCalls())
		if err := s.Run(dir, func() { fmt.Println(ackStep) }); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(exitFailed)
		}
		os.Exit(0)
	}
	if !canTrace {
		testenv.Inapplicable(t, "crash tests need linux/amd64")
	}
	template := t.TempDir()
	if s.Prepare != nil {
		s.Prepare(t, template)
	}
	r := runner{Scenario: s, test: t.Name(), files: readTree(t, template)}
	all := r.try(t, "", 0).operations
	if t.Failed() || !slices.ContainsFunc(all, func(o operation) bool { return o.kind == write }) {
		t.Fatalf("without a fault, the operations are %v", all)
	}
	if left := unsynced(all); s.Durable && len(left) > 0 {
		t.Errorf("invariant: a power loss could undo acknowledged operations: %v", left)
	}
	for _, f := range []fault{killed, torn, ioError, diskFull} {
		n := 0
		for position, o := range all {
			if !f.applies(o.kind) {
				continue
			}
			if n++; selected(f, o, position, n) {
				t.Run(fmt.Sprintf("%s-%d", f, n), func(t *testing.T) { r.try(t, f, n) })
			}
		}
	}
}

// selected reports whether this run of the tests tries a fault at an operation, which is the nth that
// the fault applies to. Before the full tier, the two kinds of errors take turns.
func selected(f fault, o operation, position, n int) bool {
	switch {
	case testenv.Race():
		return n%raceStride == 1
	case testenv.IsFull() || f == killed || f == torn || !diskFull.applies(o.kind):
		return true
	}
	return (position%2 == 0) == (f == diskFull)
}

type runner struct {
	Scenario
	test  string
	files []file
}

// try runs the scenario with a fault at the nth operation that the fault applies to.
func (r runner) try(t *testing.T, f fault, n int) outcome {
	base, err := filepath.EvalSymlinks(t.TempDir())
	must(t, err)
	dir := filepath.Join(base, "state")
	writeTree(t, dir, r.files)
	var streams []*os.File
	for _, name := range []string{"in", "out", "err"} {
		stream, err := os.Create(filepath.Join(base, name))
		must(t, err)
		defer stream.Close()
		streams = append(streams, stream)
	}
	self, err := os.Executable()
	must(t, err)
	args := []string{self, "-test.run=^" + strings.ReplaceAll(regexp.QuoteMeta(r.test), "/", "$/^") + "$"}
	env := append(os.Environ(), dirVariable+"="+dir, "TMPDIR="+base, "GOMAXPROCS=1", "GORACE=atexit_sleep_ms=0")
	o, traceErr := trace(args, env, streams, dir, f, n)
	stdout, outErr := os.ReadFile(streams[1].Name())
	stderr, err := os.ReadFile(streams[2].Name())
	must(t, errors.Join(outErr, err))
	acked := bytes.Count(stdout, []byte(ackStep+"\n"))
	defer func() {
		if t.Failed() {
			t.Logf("invariant: after the fault %q at %v with %d acknowledged steps; the child printed: %s", f, o.hit, acked, stderr)
		}
	}()
	must(t, traceErr)
	if o.exit != 0 && (o.hit == operation{} || (o.exit != exitFailed && f != killed && f != torn)) {
		t.Errorf("the child exited with code %d", o.exit)
	}
	r.Check(t, dir, acked)
	return o
}

// unsynced returns the operations that were not durable at the next ack.
func unsynced(all []operation) (left []operation) {
	var pending []operation
	for _, o := range all {
		switch o.kind {
		case write, rename, mkdir:
			pending = append(pending, o)
		case sync:
			pending = slices.DeleteFunc(pending, func(p operation) bool {
				return (p.kind == write && p.path == o.path) || (p.kind != write && filepath.Dir(p.path) == o.path)
			})
		case ackStep:
			left, pending = append(left, pending...), nil
		}
	}
	return left
}

// A file is a regular file or a directory. data lacks trailing zeros, because logs are preallocated.
type file struct {
	path string
	info fs.FileInfo
	data []byte
}

func readTree(t *testing.T, dir string) (all []file) {
	must(t, fs.WalkDir(os.DirFS(dir), ".", func(path string, e fs.DirEntry, err error) error {
		f := file{path: path}
		if err == nil {
			f.info, err = e.Info()
		}
		if err == nil && !e.IsDir() {
			f.data, err = os.ReadFile(filepath.Join(dir, path))
			f.data = bytes.TrimRight(f.data, "\x00")
		}
		all = append(all, f)
		return err
	}))
	return all
}

func writeTree(t *testing.T, dir string, all []file) {
	for _, f := range all {
		if path := filepath.Join(dir, f.path); f.info.IsDir() {
			must(t, os.Mkdir(path, f.info.Mode()))
		} else {
			must(t, errors.Join(os.WriteFile(path, f.data, f.info.Mode()), os.Truncate(path, f.info.Size())))
		}
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
