package series

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"time"

	"github.com/supervisord/supervisord/autoscale"
	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/decide/capacity"
	"github.com/supervisord/supervisord/internal/state"
)

// Preview is the response to GET /v1/decisions/{service}/preview.
type Preview struct {
	// From is the start of the first step.
	From        time.Time `json:"from"`
	StepSeconds int       `json:"step_seconds"`
	// Current and Proposed are the mean simulated instance counts in each step, or null
	// if no load was recorded.
	Current    []exchange.Figure   `json:"current"`
	Proposed   []exchange.Figure   `json:"proposed"`
	Comparison capacity.Comparison `json:"comparison"`
	// Confidence describes how closely the simulation matches what was recorded.
	Confidence string `json:"confidence"`
	// Keys maps each changed key of x-autoscale to its value in the compose file.
	Keys map[string]string `json:"keys"`
	// Incomplete lists the hosts whose data is missing, with the reasons.
	Incomplete []string `json:"incomplete,omitempty"`
}

// maxPreview is the longest period to simulate. A day takes seconds of CPU time.
const maxPreview = 24 * time.Hour

type previewer struct {
	Endpoint
	// turn admits one simulation at a time.
	turn chan struct{}
}

func (p previewer) preview(r *http.Request) (any, error) {
	ctx := r.Context()
	values := r.URL.Query()
	s, err := p.simulable(r.PathValue("service"))
	if err != nil {
		return nil, err
	}
	edited, keys, err := editedPolicy(*s.Autoscale, s.Idle > 0, values)
	if err != nil {
		return nil, err
	}
	select {
	case p.turn <- struct{}{}:
		defer func() { <-p.turn }()
	case <-ctx.Done():
		return nil, canceled()
	}
	load, recorded, err := p.load(ctx, s, values)
	if err != nil {
		return nil, err
	}
	result, counts, err := capacity.CompareCounts(ctx, *s.Autoscale, edited, load, load)
	switch {
	case errors.Is(err, capacity.ErrNothingRecorded):
		return nil, &exchange.Error{Status: http.StatusConflict, Message: "no load of " + s.Name + " was recorded in that period"}
	case err != nil:
		return nil, canceled()
	}
	each := (len(load.Moments) + defaultPoints - 1) / defaultPoints
	return Preview{
		From: recorded.From, StepSeconds: each * recorded.StepSeconds, Current: means(counts.Today, each), Proposed: means(counts.Edit, each),
		Comparison: result, Confidence: result.Confidence(), Keys: keys, Incomplete: recorded.Incomplete,
	}, nil
}

func canceled() error {
	return &exchange.Error{Status: http.StatusServiceUnavailable, Message: "the simulation was canceled"}
}

// simulable returns a service if its scaling can be simulated.
func (e Endpoint) simulable(name string) (state.Service, error) {
	c, _ := e.Current()
	s, ok := c.Service(name)
	switch {
	case !ok:
		return s, &exchange.Error{Status: http.StatusNotFound, Message: fmt.Sprintf("service %q not found", name), Hint: "see /v1/services"}
	case s.Autoscale == nil:
		return s, &exchange.Error{Status: http.StatusConflict, Message: name + " is not autoscaled", Hint: "add x-autoscale to the compose file"}
	case s.Autoscale.Bands[autoscale.Own] != autoscale.Band{}:
		return s, &exchange.Error{Status: http.StatusConflict, Message: name + " scales on a custom metric, which cannot be simulated"}
	}
	return s, nil
}

// editedPolicy applies the query's keys, other than the period and the project, to a policy.
func editedPolicy(p autoscale.Policy, sleeps bool, query url.Values) (autoscale.Policy, map[string]string, error) {
	values := map[string]float64{}
	for key := range query {
		if key == "from" || key == "to" || key == "project" {
			continue
		}
		x, err := strconv.ParseFloat(query.Get(key), 64)
		if err != nil {
			return p, nil, invalid("", "%s %q: expected a number", key, query.Get(key))
		}
		values[key] = x
	}
	p, keys, err := EditService(p, sleeps, values)
	if err != nil {
		return p, nil, invalid("", "%v", err)
	}
	return p, keys, nil
}

// load returns a service's recorded load in the query's period.
func (e Endpoint) load(ctx context.Context, s state.Service, query url.Values) (l capacity.Load, recorded Answer, err error) {
	from, to, err := e.period(query)
	if err != nil {
		return l, recorded, err
	}
	if to.Sub(from) > maxPreview {
		return l, recorded, invalid("", "a preview covers at most 24 hours")
	}
	recorded, err = e.query(ctx, url.Values{
		"service": {s.Name}, "step": {stepFor(to.Sub(from), maxPoints-1).String()},
		"from": {from.Format(time.RFC3339Nano)}, "to": {to.Format(time.RFC3339Nano)},
	})
	if err != nil {
		return l, recorded, err
	}
	l = recorded.Load()
	l.Parking = s.Parks()
	decided, _, err := e.Backend.Decided(ctx, exchange.DecidedQuery{Service: s.Name, From: to, To: to})
	if err != nil {
		return l, recorded, fmt.Errorf("read the recorded decisions: %w", err)
	}
	if decided != nil {
		d := decided.Decision
		l.TimeToServe = cmp.Or(d.TimeToStart, d.TimeToServe)
		l.FullAt = d.Measures[autoscale.CPU].Cores
	}
	return l, recorded, nil
}

// means returns the mean of the known values in each group of the given size.
func means(values []float64, size int) (out []exchange.Figure) {
	for group := range slices.Chunk(values, size) {
		var sum, known float64
		for _, x := range group {
			if exchange.Figure(x).Known() {
				sum = sum + x
				known = known + 1
			}
		}
		// Without a known value, the result is NaN, which means unknown.
		out = append(out, exchange.Figure(sum/known))
	}
	return out
}
