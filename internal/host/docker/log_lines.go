package docker

import (
	"bufio"
	"bytes"
	"errors"
	"io"

	"github.com/docker/docker/pkg/stdcopy"
)

const (
	// stampSize is the size of a message's timestamp with its space.
	stampSize = len("2006-01-02T15:04:05.000000000Z ")
	// fullMessage is the size of a message at which Docker continues a line in the next message.
	fullMessage = stampSize + 16<<10
	// maxJoinedLine is the size at which a line is split after all.
	maxJoinedLine = 256 << 10
)

// copyMessages copies a log with one write for each of Docker's messages.
func copyMessages(stdout, stderr io.Writer, log io.Reader, tty bool) error {
	if !tty {
		_, err := stdcopy.StdCopy(stdout, stderr, log)
		return err
	}
	for messages := bufio.NewReaderSize(log, fullMessage); ; {
		message, err := messages.ReadSlice('\n')
		if _, err := stdout.Write(message); err != nil {
			return err
		}
		if err == io.EOF {
			return nil
		}
		if err != nil && !errors.Is(err, bufio.ErrBufferFull) {
			return err
		}
	}
}

// lineJoiner joins the messages of a long line, each of which has a timestamp.
type lineJoiner struct {
	to   io.Writer
	line []byte
}

// Write takes one message.
func (j *lineJoiner) Write(message []byte) (int, error) {
	text := message
	if len(j.line) > 0 {
		text = message[min(stampSize, len(message)):]
	}
	j.line = append(j.line, text...)
	if len(message) >= fullMessage && !bytes.HasSuffix(message, []byte("\n")) {
		if len(j.line) < maxJoinedLine {
			return len(message), nil
		}
		j.line = append(j.line, '\n')
	}
	return len(message), j.flush()
}

func (j *lineJoiner) flush() (err error) {
	if len(j.line) > 0 {
		_, err = j.to.Write(j.line)
	}
	j.line = j.line[:0]
	return err
}
