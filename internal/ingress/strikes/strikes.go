// Package strikes carries each nginx's evidence on sick instances to the other hosts, without the leader.
//
// Only nginx writes and reads the evidence (lbconfig/templates/avoid.lua), and paces its messages. A message is
// never repeated, because a host that misses one still decides by its own requests.
package strikes

import (
	"context"
	"io"
	"log/slog"
	"net/http"
	"sync"
	"time"

	"github.com/supervisord/supervisord/lbconfig"
)

const (
	// timeout is the time after which evidence is too old to deliver.
	timeout = time.Second
	// backlog is the number of messages that may wait for Run.
	backlog = 64
)

// Options configures a Relay.
type Options struct {
	// Others returns the addresses of the other hosts.
	Others func() []string
	// Send gives a message to the nginx of the host at an address.
	Send func(ctx context.Context, address, strikes string) error
	Log  *slog.Logger
}

// Relay sends the messages of this host's nginx to the other hosts. It is safe for concurrent use.
type Relay struct {
	Options
	messages chan string
}

// NewRelay returns a Relay. Call Run to start it.
func NewRelay(o Options) *Relay { return &Relay{Options: o, messages: make(chan string, backlog)} }

// Accept handles nginx's requests for lbconfig.StrikesPath. It does not wait for the other hosts, because an
// unreachable host would delay the next message.
func (r *Relay) Accept(w http.ResponseWriter, request *http.Request) {
	message, err := io.ReadAll(http.MaxBytesReader(w, request.Body, lbconfig.MaxStrikes))
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	if len(r.Others()) == 0 {
		w.WriteHeader(http.StatusNoContent)
		return
	}
	select {
	case r.messages <- string(message):
		w.WriteHeader(http.StatusAccepted)
	default:
		http.Error(w, "too many messages are waiting", http.StatusServiceUnavailable)
	}
}

// Run sends messages until ctx is canceled.
func (r *Relay) Run(ctx context.Context) error {
	var calls sync.WaitGroup
	defer calls.Wait()
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case message := <-r.messages:
			for _, address := range r.Others() {
				calls.Go(func() { r.send(ctx, address, message) })
			}
		}
	}
}

func (r *Relay) send(ctx context.Context, address, message string) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	if err := r.Send(ctx, address, message); err != nil {
		// The host may be down, or run an earlier version.
		r.Log.DebugContext(ctx, "cannot send evidence on instances", "to", address, "err", err)
	}
}
