package dump

import (
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
)

// ToolError indicates that a tool ran and exited with an error.
type ToolError struct {
	Code int
	// Words is the tail of the tool's error output.
	Words string
}

func (e *ToolError) Error() string {
	if e.Words == "" {
		return fmt.Sprintf("the database client exited with code %d", e.Code)
	}
	return fmt.Sprintf("the database client exited with code %d: %s", e.Code, e.Words)
}

// ErrNotMade indicates that the database to load into could not be created. Any
// existing database with that name is not ours.
var ErrNotMade = errors.New("cannot create the database to restore into")

// ErrMismatch indicates that the restored data differs from the dumped data.
var ErrMismatch = errors.New("the restored data does not match the backup")

// ErrUncounted indicates that the amount of dumped data is unknown, so a
// restore cannot be compared with it.
var ErrUncounted = errors.New("the backup has no key count to compare the restored data with")

// ErrStalled is returned if a step makes no progress for Options.Stall.
var ErrStalled = errors.New("no progress")

// ErrCannotRestore is returned if the server or its account does not allow a restore.
var ErrCannotRestore = errors.New("cannot restore in place")

// ErrReplica is returned if the server is a replica. Its primary may accept the restore.
var ErrReplica = errors.New("the server is a replica; restore to its primary with --to service:NAME")

// ErrSwapUnfinished indicates that a swap has neither finished nor been undone, or that the server could not
// be asked. Calling Swap again resumes it.
var ErrSwapUnfinished = errors.New("the switch to the restored data is unfinished")

// ErrIncomplete indicates that a swap has finished, but has found a fault that Check could not find.
// It is returned only if Options.Strict is set.
var ErrIncomplete = errors.New("the restored data is incomplete")

// unfinished wraps err in ErrSwapUnfinished, unless it is nil.
func unfinished(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%w: %w", ErrSwapUnfinished, err)
}

const noCopy = "the restored copy is missing or incomplete"

var errNoCopy = errors.New(noCopy)

func nameTaken(old string) error {
	return fmt.Errorf("%w: database %s from an earlier restore is in the way; drop it", ErrCannotRestore, old)
}

// creation records whether a Load has created a database.
type creation struct{ atomic.Bool }

// explain marks the error of a Load that has failed before it could find out that its destination already
// exists, so that the caller does not drop that database. It prepares c for the next Load.
func (c *creation) explain(into string, err *error) {
	if made := c.Swap(false); !made && *err != nil && !errors.Is(*err, ErrNotMade) && !strings.HasPrefix(into, RestorePrefix) {
		*err = fmt.Errorf("%w: %s: %w", ErrNotMade, into, *err)
	}
}
