package api

import (
	"net/http"
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

// Canary is the response to GET /v1/canary. It describes the current canary,
// which runs alongside the active revision, or the most recent one.
type Canary struct {
	ID uint64 `json:"id"`
	// Base is the revision that the canary runs alongside. Share is the
	// fraction of requests that it gets.
	Base  uint64    `json:"base"`
	Share float64   `json:"share"`
	By    string    `json:"by"`
	Began time.Time `json:"began"`
	// Change describes what differs. Services lists the services with canary
	// instances, and Held those that are not replaced until it is promoted.
	Change   string   `json:"change"`
	Services []string `json:"services"`
	Held     []string `json:"held,omitempty"`
	// State is "serving", "promoted", "aborted" or "failed". Why is the reason.
	State state.CanaryState `json:"state"`
	Why   string            `json:"why,omitempty"`
	Ended time.Time         `json:"ended,omitzero"`
	// Ready is the number of canary instances that are serving.
	Ready     int        `json:"ready"`
	Instances []Instance `json:"instances"`
	// Verdicts holds the leader's continuously updated evaluation of each
	// service.
	Verdicts map[string]Verdict `json:"verdicts"`
	// Judged is set if every service has had enough requests for a verdict.
	Judged bool `json:"judged"`
}

// EndCanary is the body of POST /v1/canary/promote and /v1/canary/abort.
type EndCanary struct {
	By string `json:"by,omitempty"`
	// Force promotes a canary that has not had enough requests for a verdict.
	Force bool `json:"force,omitempty"`
	// Canary, if not 0, is the ID that the active canary must have.
	Canary uint64 `json:"canary,omitempty"`
}

// means reports whether the request applies to a canary.
func (e EndCanary) means(k *Canary) bool { return e.Canary == 0 || e.Canary == k.ID }

func replacedCanary() error {
	return &Error{Status: http.StatusConflict, Message: "that canary has ended, and another one is active", Hint: "review the active canary"}
}

// canary returns the current or most recent canary, or nil if there has been
// none.
func (v view) canary() *Canary {
	k := v.Canary
	if k.ID == 0 {
		return nil
	}
	out := &Canary{
		ID: k.ID, Base: k.Base, Share: k.Share, By: k.By, Began: k.Began, Change: k.Change, Services: k.Services, Held: k.Held,
		State: k.State, Why: k.Why, Ended: k.Ended, Instances: []Instance{}, Verdicts: map[string]Verdict{}, Judged: true,
	}
	for _, name := range k.Services {
		if verdict, ok := v.local.Verdicts[name]; ok && k.Active() {
			out.Verdicts[name] = verdict
		}
		out.Judged = out.Judged && out.Verdicts[name].Known
		for i := range v.Of(name) {
			if i.Role != state.RoleCanary {
				continue
			}
			out.Instances = append(out.Instances, v.instance(i))
			if i.Phase == state.Ready {
				out.Ready++
			}
		}
	}
	return out
}

// activeCanary returns the active canary, or nil if there is none.
func (v view) activeCanary() *Canary {
	if !v.Canary.Active() {
		return nil
	}
	return v.canary()
}

func noCanary() error {
	return &Error{Status: http.StatusNotFound, Message: "there is no canary", Hint: "start one with supervisord deploy --canary 10%"}
}

func (s *server) canary(r *http.Request) (any, error) {
	k := s.view(r).canary()
	if k == nil {
		return nil, noCanary()
	}
	return k, nil
}

// promote promotes the canary and responds once that is committed.
func (s *server) promote(r *http.Request) (any, error) {
	var body EndCanary
	if err := readBody(r, &body); err != nil {
		return nil, err
	}
	before := s.view(r)
	k := before.canary()
	switch {
	case k == nil || k.State != state.CanaryServing:
		return nil, noCanary()
	case !body.means(k):
		return nil, replacedCanary()
	case k.Ready == 0 && !body.Force:
		return nil, &Error{Status: http.StatusConflict, Message: "no canary instance is serving yet", Hint: "wait, or pass --force to promote it anyway"}
	case !k.Judged && !body.Force:
		return nil, &Error{Status: http.StatusConflict, Message: "the canary has not been evaluated: " + unjudged(k), Hint: "wait for more requests, or pass --force to promote it anyway"}
	}
	s.Log.InfoContext(r.Context(), "canary promotion requested", "by", body.By)
	if err := s.propose(r, state.Promote{Canary: k.ID, By: body.By}); err != nil {
		return nil, err
	}
	v := s.view(r)
	found, _ := v.Releases.Get(state.ReleaseKey(v.Spec.Revision))
	return Deployed{Release: v.release(found), LastEvent: before.LastEvent}, nil
}

func unjudged(k *Canary) string {
	for _, name := range k.Services {
		if v := k.Verdicts[name]; !v.Known {
			if v.Why == "" {
				return name + " has not been evaluated"
			}
			return name + ": " + v.Why
		}
	}
	return "it includes no services"
}

// abort aborts the canary and responds once that is committed.
func (s *server) abort(r *http.Request) (any, error) {
	var body EndCanary
	if err := readBody(r, &body); err != nil {
		return nil, err
	}
	k := s.view(r).canary()
	if k == nil || k.State != state.CanaryServing {
		return nil, noCanary()
	}
	if !body.means(k) {
		return nil, replacedCanary()
	}
	s.Log.InfoContext(r.Context(), "canary abort requested", "by", body.By)
	if err := s.propose(r, state.EndCanary{Canary: k.ID, Why: "by " + body.By}); err != nil {
		return nil, err
	}
	return s.view(r).canary(), nil
}
