package history

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"time"

	"github.com/supervisord/supervisord/autoscale"
	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/decide/capacity"
)

// Replay recomputes this host's recorded decisions for a service from their
// recorded inputs and compares the results. It only counts the decisions of
// other versions of the algorithm.
func (k *Recorder) Replay(ctx context.Context, q exchange.DecidedQuery) (exchange.Replayed, error) {
	var out exchange.Replayed
	if err := k.dropRemovedProjects(); err != nil {
		return out, err
	}
	var failed error
	_, err := k.Decisions.Read(q.Service, q.From, q.To, func(r autoscale.Record) bool {
		again := r.Decision
		if r.Algorithm == autoscale.Algorithm {
			again = autoscale.Replay(r)
		} else {
			out.OtherVersion++
		}
		same, err := equal(r.Decision, again)
		if err != nil || ctx.Err() != nil {
			failed = err
			return false
		}
		if out.Decisions == 0 {
			out.Oldest = r.Decision.At
		}
		out.Decisions++
		out.Newest = r.Decision.At
		if r.Decision.Changes() {
			out.Changes++
		}
		if !same {
			if out.Different == 0 {
				out.First = &exchange.Difference{Recorded: r.Decision, Now: again}
			}
			out.Different++
		}
		return true
	})
	if err == nil {
		err = failed
	}
	if err == nil {
		err = ctx.Err()
	}
	return out, err
}

// equal compares decisions in their recorded form, because the same time has
// several representations in memory.
func equal(a, b autoscale.Decision) (bool, error) {
	was, err := json.Marshal(a)
	if err != nil {
		return false, fmt.Errorf("compare decisions: %w", err)
	}
	is, err := json.Marshal(b)
	if err != nil {
		return false, fmt.Errorf("compare decisions: %w", err)
	}
	return bytes.Equal(was, is), nil
}

// explainedWithin is the maximum age of the newest data used to explain a point
// in time.
const explainedWithin = 2 * time.Minute

// Decided returns this host's decision for a service at the end of the query's
// range, or nil if the host was not deciding then. Most decisions are not
// recorded individually and are recomputed from the frames up to that time.
func (k *Recorder) Decided(_ context.Context, q exchange.DecidedQuery) (*exchange.Decided, error) {
	if err := k.dropRemovedProjects(); err != nil {
		return nil, err
	}
	var last *autoscale.Record
	rest, err := k.Decisions.Read(q.Service, q.To.Add(-explainedWithin), q.To, func(r autoscale.Record) bool {
		last = &r
		return true
	})
	if err != nil || last == nil {
		return nil, err
	}
	out := &exchange.Decided{Decision: last.Decision, Policy: last.Input.Policy}
	if last.Algorithm != autoscale.Algorithm {
		// This version cannot tell what the other one would have decided.
		return out, nil
	}
	input := last.Input
	if rest.Now.After(last.Input.Now) && !last.Decision.Changes() {
		input = rest
		out.Decision = autoscale.Decide(rest)
	}
	out.Turns = capacity.Turns(input)
	return out, nil
}
