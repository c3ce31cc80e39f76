// Package volumetool archives, restores and swaps directory trees. It runs in a helper
// container that mounts the trees, because the daemon's sandbox cannot write to them.
//
// An archive is a PAX tar file with one top-level directory for each tree. It preserves
// owners, modes, modification times, hard and symbolic links, named pipes, holes, ACLs,
// capabilities and user attributes. Memory use does not depend on file sizes, and is
// small for each entry of the directory that is being read.
//
// The package does not decide when a tree may be read or replaced.
package volumetool

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// Command is the hidden subcommand that calls Serve.
const Command = "volume-tool"

// Op is an operation of the tool.
type Op string

// The operations.
const (
	// OpFindDatabase sets Result.Database to a file of Roots that belongs to a database.
	OpFindDatabase Op = "find-database"
	// OpFindWritten is OpFindDatabase for a database that is older than Since and has changed after it.
	OpFindWritten Op = "find-written"
	// OpPrecopy copies the files of Roots to Stage while they are in use.
	OpPrecopy Op = "precopy"
	// OpCapture reports progress once, waits for the end of its input, and completes Stage.
	// It fails with ErrChanged unless the trees hold still.
	OpCapture Op = "capture"
	// OpPack writes an archive of Roots, or of their capture if Stage is set.
	OpPack Op = "pack"
	// OpUnpack extracts an archive into the empty Roots and compares them with Root.Sum.
	// On failure it empties them again.
	OpUnpack Op = "unpack"
	// OpCount sets Result.Trees from Roots.
	OpCount Op = "count"
	// OpRequireFiles fails if one of Roots is empty.
	OpRequireFiles Op = "require-files"
	// OpEmpty deletes the contents of Roots.
	OpEmpty Op = "empty"
	// OpOmit is OpEmpty, but skips the Roots that are missing or behind a symbolic link.
	OpOmit Op = "omit"
	// OpSync flushes the file systems of Roots to disk.
	OpSync Op = "sync"
	// OpStage prepares the staged directories of Swaps, and returns the completed Swaps.
	OpStage Op = "stage"
	// OpSettle makes the staged data of Swaps durable and ready for OpSwap.
	OpSettle Op = "settle"
	// OpSwap puts the staged data of all Swaps in place, or of none. It can be repeated.
	OpSwap Op = "swap"
	// OpConfirm fails unless the live directory of each of Swaps is the one that was staged.
	OpConfirm Op = "confirm"
	// OpDiscard deletes the staged data of Swaps that is not in place.
	OpDiscard Op = "discard"
	// OpRefresh reads a RefreshPlan in JSON and then a tar archive of an image's directory, and copies the planned
	// files into the only root. Stage names its working directory. Result.Notes lists files that it left alone.
	OpRefresh Op = "refresh"
	// OpGuard unpauses Guard.Containers once its input closes or Guard.Limit has passed.
	OpGuard Op = "guard"
)

// Request is the argument of the tool.
type Request struct {
	Op    Op     `json:"op"`
	Roots []Root `json:"roots,omitempty"`
	// Stage is the directory that holds a capture. Precopied is Result.Began of OpPrecopy.
	Stage     string    `json:"stage,omitempty"`
	Precopied time.Time `json:"precopied,omitzero"`
	Since     time.Time `json:"since,omitzero"`
	Swaps     []Swap    `json:"swaps,omitempty"`
	Guard     Guard     `json:"guard,omitzero"`
}

// Root is a directory tree.
type Root struct {
	// Name is the tree's top-level directory in an archive.
	Name string `json:"name"`
	// Dir is the tree's path. OpUnpack skips a tree without one.
	Dir string `json:"dir,omitempty"`
	// Sum is the expected Tree.Sum.
	Sum string `json:"sum,omitempty"`
}

// Tree summarizes a directory tree.
type Tree struct {
	// Files counts the entries other than directories.
	Files int64 `json:"files"`
	// Sum is a checksum of all names, contents and metadata except times.
	Sum string `json:"sum"`
}

// Swap describes the replacement of a directory's contents.
type Swap struct {
	// Live is the directory in use. Staged holds its new contents.
	Live   string `json:"live"`
	Staged string `json:"staged"`
	// Create makes OpStage create Staged, and OpDiscard remove it.
	Create bool `json:"create,omitempty"`
	// Inside is set if Live cannot be renamed, as with a mount point. Its entries are
	// then moved one by one. Tag makes the names of the working directories unique.
	Inside bool   `json:"inside,omitempty"`
	Tag    string `json:"tag"`
	// Inode identifies the new directory under either name. It is zero before OpStage.
	Inode uint64 `json:"inode,omitempty"`
	// Absent is set by OpStage if Live does not exist.
	Absent bool `json:"absent,omitempty"`
	// Empty is set by OpSettle if Staged has no entries.
	Empty bool `json:"empty,omitempty"`
	// Kept is set by OpDiscard if Staged holds something other than staged data.
	Kept bool `json:"kept,omitempty"`
}

// ReservedPrefix starts the names of the working directories at the top of a tree. They
// are not part of the tree.
const ReservedPrefix = ".supervisord-"

// Before returns the name of the directory in Live that holds the old contents after
// a swap with Inside set.
func (s Swap) Before() string { return ReservedPrefix + "before-" + s.Tag }

// Guard describes containers that are about to be paused.
type Guard struct {
	// Socket is the path of Docker's socket.
	Socket     string        `json:"socket"`
	Containers []string      `json:"containers"`
	Limit      time.Duration `json:"limit"`
}

// Result is the outcome of a successful operation.
type Result struct {
	Began time.Time `json:"began,omitzero"`
	// Trees has one element for each of the request's Roots.
	Trees []Tree `json:"trees,omitempty"`
	// Notes describes the files that were omitted or may be incomplete.
	Notes    []string `json:"notes,omitempty"`
	Database string   `json:"database,omitempty"`
	Swaps    []Swap   `json:"swaps,omitempty"`
}

// Errors that keep their identity between the tool and its caller.
var (
	// ErrInvalid means that an archive is malformed or does not match its checksum.
	ErrInvalid = errors.New("invalid archive")
	// ErrChanged means that a file was modified during OpCapture.
	ErrChanged = errors.New("changed during the pause")
	// ErrNotEmpty means that OpUnpack found files in a tree, and has left them alone.
	ErrNotEmpty = errors.New("the destination is not empty")
	// ErrNotSwapped means that OpSwap failed and that all old data is in place.
	ErrNotSwapped = errors.New("the previous data is still in place")
)

func knownErrors() []error { return []error{ErrInvalid, ErrChanged, ErrNotEmpty, ErrNotSwapped} }

// report is one line of the tool's standard error. An empty report shows progress.
type report struct {
	Result *Result `json:"result,omitempty"`
	Error  string  `json:"error,omitempty"`
	Is     string  `json:"is,omitempty"`
}

// session is one run of the tool.
type session struct {
	Request
	in  io.Reader
	out io.Writer
	// steps increases whenever the operation makes progress.
	steps atomic.Int64
	// mu serializes the writes to reports.
	mu      sync.Mutex
	reports io.Writer
}

func (s *session) report(r report) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return json.NewEncoder(s.reports).Encode(r)
}

// progressInterval is the interval between progress reports.
const progressInterval = 500 * time.Millisecond

// Serve runs the request, which is in JSON. Archives pass through in and out, and the
// outcome is written to reports. Serve fails only if it cannot do that.
func Serve(ctx context.Context, request string, in io.Reader, out, reports io.Writer) error {
	s := &session{in: in, out: out, reports: reports}
	if err := json.Unmarshal([]byte(request), &s.Request); err != nil {
		return fmt.Errorf("read the request: %w", err)
	}
	done := make(chan struct{})
	var wg sync.WaitGroup
	wg.Go(func() { s.reportProgress(done) })
	result, err := s.run(ctx)
	close(done)
	wg.Wait()
	if err == nil {
		return s.report(report{Result: &result})
	}
	failure := report{Error: err.Error()}
	for _, known := range knownErrors() {
		if errors.Is(err, known) {
			failure.Is = known.Error()
		}
	}
	return s.report(failure)
}

func (s *session) reportProgress(done <-chan struct{}) {
	tick := time.NewTicker(progressInterval)
	defer tick.Stop()
	for last := int64(0); ; {
		select {
		case <-done:
			return
		case <-tick.C:
		}
		if now := s.steps.Load(); now != last {
			if last = now; s.report(report{}) != nil {
				return
			}
		}
	}
}

// Argv returns the command line that runs the request in a helper container.
func (r Request) Argv() ([]string, error) {
	text, err := json.Marshal(r)
	return []string{"/supervisord", Command, string(text)}, err
}

// Reports collects the standard error of the tool.
type Reports struct {
	// Progress is called for each report. It may be nil.
	Progress func()
	partial  []byte
	last     report
	// other is the start of any output that is not a report, such as a crash.
	other strings.Builder
}

// Write implements io.Writer.
func (r *Reports) Write(p []byte) (int, error) {
	r.partial = append(r.partial, p...)
	for {
		line, rest, complete := bytes.Cut(r.partial, []byte("\n"))
		if !complete {
			return len(p), nil
		}
		r.partial = rest
		r.last = report{}
		switch err := json.Unmarshal(line, &r.last); {
		case err == nil && r.Progress != nil:
			r.Progress()
		case err != nil && r.other.Len() < 400:
			r.other.WriteString(" " + string(line))
		}
	}
}

// Outcome returns the result of a tool that has exited with the given code.
func (r *Reports) Outcome(code int) (Result, error) {
	switch {
	case r.last.Error != "":
		return Result{}, toolError{r.last.Error, r.last.Is}
	case r.last.Result == nil || code != 0:
		return Result{}, fmt.Errorf("the volume helper exited with code %d and no result%s", code, r.other.String())
	}
	return *r.last.Result, nil
}

// toolError is a failure that the tool has reported.
type toolError struct{ text, known string }

func (e toolError) Error() string { return e.text }

// Unwrap returns the known error that the tool reported, if any.
func (e toolError) Unwrap() error {
	for _, known := range knownErrors() {
		if known.Error() == e.known {
			return known
		}
	}
	return nil
}
