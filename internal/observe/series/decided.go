package series

import (
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/supervisord/supervisord/autoscale"
	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/decide/capacity"
)

// Past is a recorded decision with its explanation.
type Past struct {
	Service  string             `json:"service"`
	Sentence string             `json:"sentence"`
	Decision autoscale.Decision `json:"decision"`
	// Policy is the policy that was active, with defaults filled in.
	Policy autoscale.Policy `json:"policy"`
	// Turns lists the usage levels that would have changed the decision.
	Turns []capacity.Turn `json:"turns"`
	// Incomplete lists the hosts that did not respond, with the reasons.
	Incomplete []string `json:"incomplete,omitempty"`
}

func (e Endpoint) decided(r *http.Request) (any, error) {
	service := r.PathValue("service")
	at, err := timeParam(r.URL.Query(), "time", e.Now().UTC())
	if err != nil {
		return nil, err
	}
	d, missing, err := e.Backend.Decided(r.Context(), exchange.DecidedQuery{Service: service, From: at, To: at})
	if err != nil {
		return nil, fmt.Errorf("read the recorded decisions: %w", err)
	}
	if d == nil {
		hint := "decisions are retained for 14 days for services with x-autoscale"
		if len(missing) > 0 {
			hint += "; " + strings.Join(incomplete(missing), "; ")
		}
		return nil, &exchange.Error{
			Status:  http.StatusNotFound,
			Message: fmt.Sprintf("no decision was recorded for %s at %s", service, at.Format(time.RFC3339)), Hint: hint,
		}
	}
	return Past{
		Service: service, Sentence: d.Decision.Sentence(service), Decision: d.Decision, Policy: d.Policy.WithDefaults(),
		Turns: append([]capacity.Turn{}, d.Turns...), Incomplete: incomplete(missing),
	}, nil
}

func (e Endpoint) replay(r *http.Request) (any, error) {
	from, to, err := e.period(r.URL.Query())
	if err != nil {
		return nil, err
	}
	replayed, err := e.Backend.Replay(r.Context(), exchange.DecidedQuery{Service: r.PathValue("service"), From: from, To: to})
	if err != nil {
		return nil, fmt.Errorf("replay the recorded decisions: %w", err)
	}
	return replayed, nil
}
