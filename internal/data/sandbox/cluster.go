package sandbox

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"

	"github.com/supervisord/supervisord/internal/base/ctxtime"
	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/decide/rehearsal"
	"github.com/supervisord/supervisord/internal/state"
)

// Peers calls Host.Serve on the host at an address.
type Peers interface {
	RehearseMigrations(ctx context.Context, address string, order json.RawMessage, to io.Writer) error
}

// Cluster runs each part of a rehearsal on a host that can read its backup.
type Cluster struct {
	// Name is this host's name. Peers is nil in a single-host cluster.
	Name  string
	Here  *Host
	Peers Peers
	Spare plan.SpareDisk
}

// Rehearse tries spec's migrations on top of c, which is the view of spec's project. If private is set, the caller may not see row values.
func (k Cluster) Rehearse(
	ctx context.Context, c state.Cluster, spec state.Spec, private bool, send func(rehearsal.Update),
) (rehearsal.Report, error) {
	orders, skipped, err := rehearsal.Plan(c, spec, k.Spare, private)
	if err != nil {
		return rehearsal.Report{}, &exchange.Error{Status: http.StatusConflict, Message: err.Error()}
	}
	report := rehearsal.Report{Result: rehearsal.Passed, Skipped: skipped}
	for _, o := range orders {
		var db rehearsal.Database
		if h, _ := c.Hosts.Get(o.Host); o.Host == k.Name || k.Peers == nil {
			db, err = k.Here.Run(ctx, o, send)
		} else {
			db, err = k.runOn(ctx, h.Peer, o, send)
		}
		if err != nil {
			return report, fmt.Errorf("rehearse %s on %s: %w", o.Database.Name, o.Host, err)
		}
		report.Databases, report.Result = append(report.Databases, db), rehearsal.Worse(report.Result, db.Result)
	}
	return report, nil
}

const (
	// silenceLimit is how long a host may send nothing.
	silenceLimit = time.Minute
	// maxMessage limits a message between hosts. The largest is a report.
	maxMessage = 4 << 20
)

// message is a line of a host's response. The last one has Result.
type message struct {
	Update rehearsal.Update    `json:"update,omitzero"`
	Result *rehearsal.Database `json:"result,omitempty"`
}

func (k Cluster) runOn(ctx context.Context, address string, o rehearsal.Order, send func(rehearsal.Update)) (rehearsal.Database, error) {
	order, err := json.Marshal(o)
	if err != nil {
		return rehearsal.Database{}, fmt.Errorf("encode the order: %w", err)
	}
	ctx, stall := ctxtime.WithStall(ctx, silenceLimit, fmt.Errorf("the host sent nothing for %s", silenceLimit))
	defer stall.Stop()
	var result *rehearsal.Database
	err = k.Peers.RehearseMigrations(ctx, address, order, &lineWriter{limit: maxMessage, line: func(line []byte) error {
		stall.Progress()
		var m message
		if err := json.Unmarshal(line, &m); err != nil {
			return fmt.Errorf("decode the response: %w", err)
		}
		if result = m.Result; result == nil {
			send(m.Update)
		}
		return nil
	}})
	switch {
	case err != nil && ctx.Err() != nil:
		return rehearsal.Database{}, context.Cause(ctx)
	case err != nil:
		return rehearsal.Database{}, err
	case result == nil:
		return rehearsal.Database{}, errors.New("the response has no result")
	}
	return *result, nil
}

// Serve runs another host's order, and writes the updates and the result.
func (h *Host) Serve(ctx context.Context, order json.RawMessage, to io.Writer) error {
	var o rehearsal.Order
	if err := json.Unmarshal(order, &o); err != nil {
		return fmt.Errorf("decode the order: %w", err)
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	out := json.NewEncoder(to)
	db, err := h.Run(ctx, o, func(u rehearsal.Update) {
		if err := out.Encode(message{Update: u}); err != nil {
			cancel(err)
		}
	})
	if err != nil {
		return err
	}
	return out.Encode(message{Result: &db})
}
