package docker

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/pkg/stdcopy"
)

// LogOptions selects part of a container's log.
type LogOptions struct {
	// Follow streams the log until the container exits or the context is
	// canceled.
	Follow bool
	// Since omits older lines. The zero value omits none.
	Since time.Time
	// Tail is the number of lines from the end, or 0 for all.
	Tail int
	// Timestamps prefixes each line with its time in RFC 3339 with nanoseconds.
	Timestamps bool
}

// Logs writes the log of one of our containers. It returns nil at the end of
// the log, or the context's error if ctx is canceled first. If the log driver
// does not support reading, it returns Docker's error.
func (e *Engine) Logs(ctx context.Context, id string, o LogOptions, stdout, stderr io.Writer) error {
	if err := e.logs(ctx, id, o, stdout, stderr); err != nil {
		return failure(ctx, err, "read the log of container %s", id)
	}
	return nil
}

func (e *Engine) logs(ctx context.Context, id string, o LogOptions, stdout, stderr io.Writer) (err error) {
	c, err := e.find(ctx, id)
	if err != nil {
		return err
	}
	opts := container.LogsOptions{ShowStdout: true, ShowStderr: true, Follow: o.Follow, Timestamps: o.Timestamps}
	if !o.Since.IsZero() {
		opts.Since = fmt.Sprintf("%d.%09d", o.Since.Unix(), o.Since.Nanosecond())
	}
	if o.Tail > 0 {
		opts.Tail = strconv.Itoa(o.Tail)
	}
	log, err := e.api().ContainerLogs(ctx, c.ID, opts)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, log.Close()) }()
	if !o.Timestamps {
		return copyMessages(stdout, stderr, log, c.Config.Tty)
	}
	out, errs := &lineJoiner{to: stdout}, &lineJoiner{to: stderr}
	return cmp.Or(copyMessages(out, errs, log, c.Config.Tty), out.flush(), errs.flush())
}

// Tail returns the last n lines of a container's log, oldest first, stdout and
// stderr merged.
func (e *Engine) Tail(ctx context.Context, id string, n int) ([]string, error) {
	if n <= 0 {
		return nil, fmt.Errorf("read the log of container %s: %d is not a valid number of lines", id, n)
	}
	short, cancel := e.withTimeout(ctx)
	defer cancel()
	var text bytes.Buffer
	if err := e.logs(short, id, LogOptions{Tail: n}, &text, &text); err != nil {
		return nil, failure(ctx, err, "read the log of container %s", id)
	}
	lines := strings.Split(strings.TrimSuffix(text.String(), "\n"), "\n")
	if len(lines) == 1 && lines[0] == "" {
		return []string{}, nil
	}
	// Docker splits lines at 16 KiB, so it may return more lines than
	// requested.
	return lines[max(0, len(lines)-n):], nil
}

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
