package session

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
	"sync"
)

// Order specifies what a session does. Exactly one of Run, Read, Write and Stat
// must be set.
type Order struct {
	// Instance is an instance name or ID.
	Instance string `json:"instance"`
	// By describes who requested the session.
	By string `json:"by,omitempty"`
	// Run is a command to run.
	Run *Command `json:"run,omitempty"`
	// Read is a path in the container to send as a tar archive. Write is a
	// directory in the container into which to extract one.
	Read  string `json:"read,omitempty"`
	Write string `json:"write,omitempty"`
	// Stat is a path whose File is requested.
	Stat string `json:"stat,omitempty"`
	// Once is a command to run in a new container. If it is set, only By is
	// also used.
	Once *Once `json:"once,omitempty"`
}

// File describes a path in a container.
type File struct {
	// Instance is the ID of the instance that was queried, because an order may
	// name a service.
	Instance string `json:"instance"`
	Exists   bool   `json:"exists"`
	Dir      bool   `json:"dir,omitempty"`
	// Target is the target of a symbolic link.
	Target string `json:"target,omitempty"`
}

// Command is a command to run in a container alongside its main process.
type Command struct {
	Argv []string `json:"argv"`
	// Env holds "NAME=value" entries. If User or Dir is empty, the container's
	// own is used.
	Env  []string `json:"env,omitempty"`
	User string   `json:"user,omitempty"`
	Dir  string   `json:"dir,omitempty"`
	// Terminal allocates a terminal of the given Size.
	Terminal bool `json:"terminal,omitempty"`
	Size     Size `json:"size,omitzero"`
}

// Size is the size of a terminal in characters.
type Size struct {
	Width  uint `json:"width"`
	Height uint `json:"height"`
}

// Kind is the type of a frame.
type Kind byte

// The frame kinds. A session starts with FrameOrder and ends with FrameEnd.
const (
	FrameOrder Kind = iota + 1
	// FrameInput carries the command's input, and FrameInputEnd closes it.
	FrameInput
	FrameInputEnd
	// FrameResize carries the terminal's Size, and FrameSignal carries a signal
	// number.
	FrameResize
	FrameSignal
	// FrameOutput and FrameErrors carry the command's stdout and stderr.
	FrameOutput
	FrameErrors
	// FrameEnd carries an End.
	FrameEnd
)

// End is the result of a session.
type End struct {
	// Code is the command's exit code. Error is set if there is no exit code.
	Code  int    `json:"code"`
	Error string `json:"error,omitempty"`
}

// Frame is one message of a session, in either direction.
type Frame struct {
	Kind Kind
	Data []byte
}

// maxFrame is the maximum size of a frame's data.
const maxFrame = 1 << 20

// ReadFrame reads one frame: a one-byte kind, a four-byte big-endian length,
// and the data.
func ReadFrame(r io.Reader) (Frame, error) {
	var head [5]byte
	if _, err := io.ReadFull(r, head[:]); err != nil {
		return Frame{}, err
	}
	length := binary.BigEndian.Uint32(head[1:])
	if length > maxFrame {
		return Frame{}, fmt.Errorf("a frame of %d bytes is too large", length)
	}
	f := Frame{Kind: Kind(head[0]), Data: make([]byte, length)}
	_, err := io.ReadFull(r, f.Data)
	return f, err
}

// Sink receives frames.
type Sink interface{ Frame(f Frame) error }

// Writer writes frames. It is safe for concurrent use.
type Writer struct {
	mu    sync.Mutex
	to    io.Writer
	flush func() error
	// encoded is the buffer for a frame.
	encoded []byte
}

// NewWriter returns a Writer. It calls flush, which may be nil, to send what it
// has written.
func NewWriter(to io.Writer, flush func() error) *Writer { return &Writer{to: to, flush: flush} }

// Frame writes a frame, splitting it if it is too large.
func (w *Writer) Frame(f Frame) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	for {
		part := f.Data[:min(len(f.Data), maxFrame)]
		f.Data = f.Data[len(part):]
		head := binary.BigEndian.AppendUint32(append(w.encoded[:0], byte(f.Kind)), uint32(len(part)))
		w.encoded = append(head, part...)
		if _, err := w.to.Write(w.encoded); err != nil {
			return err
		}
		if len(f.Data) == 0 {
			break
		}
	}
	if w.flush == nil {
		return nil
	}
	return w.flush()
}

// Value writes a frame whose data is value encoded as JSON.
func (w *Writer) Value(k Kind, value any) error {
	data, err := json.Marshal(value)
	if err != nil {
		return err
	}
	return w.Frame(Frame{k, data})
}

// As returns an io.Writer that writes frames of kind k.
func (w *Writer) As(k Kind) io.Writer { return stream{w, k} }

type stream struct {
	to   *Writer
	kind Kind
}

// Write implements io.Writer.
func (s stream) Write(p []byte) (int, error) {
	if len(p) == 0 {
		return 0, nil
	}
	if err := s.to.Frame(Frame{s.kind, p}); err != nil {
		return 0, err
	}
	return len(p), nil
}
