package telemetry

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
)

// Leader provides this host's view of the current leader.
type Leader interface {
	// Leading reports whether this host is the leader.
	Leading() bool
	// LeaderAddress returns the leader's address, or "" if no leader is known.
	LeaderAddress() string
}

// Peers calls other hosts by address.
type Peers interface {
	Report(ctx context.Context, address string, r exchange.Report) error
}

// Sender delivers this host's reports to the leader.
type Sender struct {
	leader Leader
	// peers is nil in a single-host cluster that other hosts cannot join.
	peers Peers
	// here receives the reports while this host is the leader.
	here func(exchange.Report)
	// newest buffers the latest report that has not been sent to the leader.
	newest chan exchange.Report
	log    *slog.Logger
}

// NewSender returns a Sender. While this host is the leader, reports are passed
// to here. Otherwise Run sends them.
func NewSender(l Leader, p Peers, here func(exchange.Report), log *slog.Logger) *Sender {
	return &Sender{leader: l, peers: p, here: here, newest: make(chan exchange.Report, 1), log: log}
}

// Send passes a report to the leader. It does not block: a newer report
// replaces an unsent report. Only one goroutine may call Send.
func (s *Sender) Send(r exchange.Report) {
	if s.leader.Leading() {
		s.here(r)
		return
	}
	select {
	case <-s.newest:
	default:
	}
	s.newest <- r
}

// reportTimeout is the timeout for sending a report, which the next report
// supersedes anyway.
const reportTimeout = time.Second

// Run sends reports until ctx is canceled.
func (s *Sender) Run(ctx context.Context) error {
	failing := false
	for {
		var r exchange.Report
		select {
		case <-ctx.Done():
			return ctx.Err()
		case r = <-s.newest:
		}
		if s.peers == nil {
			continue
		}
		err := s.send(ctx, r)
		if err != nil && !failing && ctx.Err() == nil {
			s.log.InfoContext(ctx, "cannot report to the leader, retrying", "err", err)
		}
		failing = err != nil
	}
}

func (s *Sender) send(ctx context.Context, r exchange.Report) error {
	address := s.leader.LeaderAddress()
	if address == "" {
		return errors.New("no leader is known")
	}
	ctx, cancel := context.WithTimeout(ctx, reportTimeout)
	defer cancel()
	return s.peers.Report(ctx, address, r)
}
