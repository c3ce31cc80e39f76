package origin

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

// fakeListener returns the results of accept.
type fakeListener struct {
	net.Listener
	accept func() (net.Conn, error)
}

func (l fakeListener) Accept() (net.Conn, error) { return l.accept() }
func (fakeListener) Close() error                { return nil }

func TestServeRespondsAfterAcceptFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		hop := Hop{Out: Conn{netip.MustParseAddrPort("127.0.0.1:4000"), netip.MustParseAddrPort("127.0.0.1:5432")}}
		client, server := net.Pipe()
		defer client.Close()
		results := []error{syscall.EMFILE, syscall.EMFILE, nil, net.ErrClosed}
		on := fakeListener{accept: func() (net.Conn, error) {
			err := results[0]
			if results = results[1:]; err != nil {
				return nil, err
			}
			return server, nil
		}}
		done := make(chan error, 1)
		go func() {
			done <- serve(t.Context(), on, slog.New(slog.DiscardHandler), func() ([]Hop, error) { return []Hop{hop}, nil })
		}()
		var got response
		err := errors.Join(client.SetDeadline(time.Now().Add(timeout)),
			json.NewEncoder(client).Encode([]Conn{hop.Out}), json.NewDecoder(client).Decode(&got))
		if err != nil || !slices.Equal(got.Hops, []Hop{hop}) {
			t.Errorf("got %+v, %v, want %+v", got, err, hop)
		}
		if err := <-done; !errors.Is(err, net.ErrClosed) {
			t.Errorf("got %v, want an error only for the closed listener", err)
		}
	})
}

func TestServeWaitsBetweenFailuresUntilCanceled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const limit = 5 * acceptRetry / 2
		ctx, cancel := context.WithTimeout(t.Context(), limit)
		defer cancel()
		start, attempts := time.Now(), 0
		on := fakeListener{accept: func() (net.Conn, error) {
			if attempts++; attempts > 100 {
				cancel()
			}
			return nil, syscall.EMFILE
		}}
		err := serve(ctx, on, slog.New(slog.DiscardHandler), nil)
		if took := time.Since(start); err != nil || attempts != 3 || took != limit {
			t.Errorf("got %v after %d attempts in %s, want nil after 3 attempts in %s", err, attempts, took, limit)
		}
	})
}
