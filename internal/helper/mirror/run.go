package mirror

import (
	"encoding/gob"
	"errors"
	"fmt"
	"io"
)

// Operations of Run.
const (
	// WorkSum writes the index of a directory.
	WorkSum = "sum"
	// WorkSend reads an index and writes how the directory differs from it. Without
	// an index, it writes everything.
	WorkSend = "send"
	// WorkReceive reads the output of WorkSend and applies it.
	WorkReceive = "receive"
)

// Run performs one operation on a directory using streams, as needed in a
// container that mounts the directory.
func Run(work, dir string, in io.Reader, out io.Writer) error {
	switch work {
	case WorkSum:
		index, err := Sum(dir)
		if err != nil {
			return err
		}
		return gob.NewEncoder(out).Encode(index)
	case WorkSend:
		have := Index{}
		if err := gob.NewDecoder(in).Decode(&have); err != nil && !errors.Is(err, io.EOF) {
			return fmt.Errorf("read the index: %w", err)
		}
		return Send(dir, have, out)
	case WorkReceive:
		return Receive(dir, in)
	}
	return fmt.Errorf("unknown work %q", work)
}
