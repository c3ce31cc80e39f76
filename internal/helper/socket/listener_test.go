package socket

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

// scripted returns its results in order, and then repeats the last one.
type scripted struct {
	net.Listener
	results  []error
	attempts int
}

func (l *scripted) Accept() (net.Conn, error) {
	l.attempts++
	if err := l.results[min(l.attempts, len(l.results))-1]; err != nil {
		return nil, err
	}
	return &net.TCPConn{}, nil
}

func (*scripted) Addr() net.Addr { return &net.TCPAddr{} }

func TestAccept(t *testing.T) {
	const limit = 7 * retryDelay / 2
	for name, c := range map[string]struct {
		results  []error
		want     error
		attempts int
		took     time.Duration
	}{
		"temporary error": {[]error{syscall.EMFILE, syscall.EMFILE, nil}, nil, 3, 2 * retryDelay},
		"closed listener": {[]error{net.ErrClosed}, net.ErrClosed, 1, 0},
		"lasting error":   {[]error{syscall.EMFILE}, context.DeadlineExceeded, 4, limit},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx, cancel := context.WithTimeout(t.Context(), limit)
				defer cancel()
				start, on := time.Now(), &scripted{results: c.results}
				conn, err := Accept(ctx, on, slog.New(slog.DiscardHandler))
				if !errors.Is(err, c.want) || (conn == nil) != (c.want != nil) {
					t.Errorf("got %v, %v, want the error %v", conn, err, c.want)
				}
				if took := time.Since(start); on.attempts != c.attempts || took != c.took {
					t.Errorf("%d attempts in %s, want %d in %s", on.attempts, took, c.attempts, c.took)
				}
			})
		})
	}
}
