package dump

import (
	"bufio"
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"io"
	"sync/atomic"
	"time"
)

// myLoader is a client that is sent a stream of statements. Unlike a session, it discards what they print.
type myLoader struct {
	*bufio.Writer
	in   *io.PipeWriter
	mark string
	// responses has the response to the last request, and pending is set until await has returned it.
	responses chan string
	pending   bool
	// done is closed once the client has exited with err.
	done chan struct{}
	err  error
}

// startLoader starts a client in a database. The caller must call close.
func (t tools) startLoader(ctx context.Context, database string) *myLoader {
	r, w := io.Pipe()
	l := &myLoader{
		Writer: bufio.NewWriterSize(w, 64<<10), in: w, mark: "svd " + rand.Text(),
		responses: make(chan string, 1), done: make(chan struct{}),
	}
	// The blank lines of await are not progress. Reading the dump is.
	t.moved = new(atomic.Int64)
	go func() {
		defer close(l.done)
		l.err = t.run(ctx, myAsk, r, &markedLines{mark: []byte(l.mark), to: l.responses}, database)
		r.CloseWithError(l.failure())
	}()
	return l
}

// failure returns the error for a client that has exited too early.
func (l *myLoader) failure() error {
	if l.err == nil {
		return io.ErrUnexpectedEOF
	}
	return l.err
}

// request makes the client commit the statements so far, and then respond with the value of an expression.
func (l *myLoader) request(expression string) error {
	l.pending = true
	if _, err := l.WriteString("COMMIT;\nSELECT CONCAT('" + l.mark + "', " + expression + ");\n"); err != nil {
		return err
	}
	return l.Flush()
}

// await returns the response to the last request. It returns immediately if there is no such request.
func (l *myLoader) await() (string, error) {
	for idle := 1; l.pending; idle++ {
		select {
		case response := <-l.responses:
			l.pending = false
			return response, nil
		case <-l.done:
			return "", l.failure()
		case <-time.After(keepaliveDelay(idle)):
			if _, err := io.WriteString(l.in, "\n"); err != nil {
				return "", err
			}
		}
	}
	return "", nil
}

// ask runs statements and returns the value of an expression.
func (l *myLoader) ask(statements, expression string) (string, error) {
	if _, err := l.WriteString(statements); err != nil {
		return "", err
	}
	if err := l.request(expression); err != nil {
		return "", err
	}
	return l.await()
}

// close ends the input, which is incomplete if why is not nil, and waits for the client to exit.
func (l *myLoader) close(why error) error {
	if why == nil {
		why = l.Flush()
	}
	l.in.CloseWithError(why)
	<-l.done
	if l.err != nil {
		return l.err
	}
	return why
}

// markedLines forwards the rest of each line that starts with a marker.
type markedLines struct {
	mark    []byte
	to      chan<- string
	partial []byte
}

// Write implements io.Writer.
func (m *markedLines) Write(p []byte) (int, error) {
	m.partial = append(m.partial, p...)
	for {
		line, rest, complete := bytes.Cut(m.partial, []byte("\n"))
		if !complete {
			break
		}
		if text, marked := bytes.CutPrefix(line, m.mark); marked {
			m.to <- string(text)
		}
		m.partial = rest
	}
	if len(m.partial) > maxMember {
		return 0, errors.New("the database client printed an endless line")
	}
	return len(p), nil
}
