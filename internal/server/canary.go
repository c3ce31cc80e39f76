package server

import (
	"net/http"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/supervisor/api"
)

// meansCanary reports whether the request applies to a canary.
func meansCanary(e api.EndCanary, k *api.Canary) bool { return e.Canary == 0 || e.Canary == k.ID }

func replacedCanary() error {
	return &api.Error{Status: http.StatusConflict, Message: "that canary has ended, and another one is active", Hint: "review the active canary"}
}

// canary returns the current or most recent canary, or nil if there has been
// none.
func (v view) canary() *api.Canary {
	k := v.Canary
	if k.ID == 0 {
		return nil
	}
	out := &api.Canary{
		ID: k.ID, Base: k.Base, Share: k.Share, By: k.By, Began: k.Began, Change: k.Change, Services: k.Services, Held: k.Held,
		State: k.State, Why: k.Why, Ended: k.Ended, Instances: []api.Instance{}, Verdicts: map[string]api.Verdict{}, Judged: true,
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
func (v view) activeCanary() *api.Canary {
	if !v.Canary.Active() {
		return nil
	}
	return v.canary()
}

func noCanary() error {
	return &api.Error{Status: http.StatusNotFound, Message: "there is no canary", Hint: "start one with supervisord deploy --canary 10%"}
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
	var body api.EndCanary
	if err := readBody(r, &body); err != nil {
		return nil, err
	}
	before := s.view(r)
	k := before.canary()
	switch {
	case k == nil || k.State != state.CanaryServing:
		return nil, noCanary()
	case !meansCanary(body, k):
		return nil, replacedCanary()
	case k.Ready == 0 && !body.Force:
		return nil, &api.Error{Status: http.StatusConflict, Message: "no canary instance is serving yet", Hint: "wait, or pass --force to promote it anyway"}
	case !k.Judged && !body.Force:
		return nil, &api.Error{Status: http.StatusConflict, Message: "the canary has not been evaluated: " + unjudged(k), Hint: "wait for more requests, or pass --force to promote it anyway"}
	}
	s.Log.InfoContext(r.Context(), "canary promotion requested", "by", body.By)
	if err := s.propose(r, state.Promote{Canary: k.ID, By: body.By}); err != nil {
		return nil, err
	}
	v := s.view(r)
	found, _ := v.Releases.Get(state.ReleaseKey(v.Spec.Revision))
	return api.Deployed{Release: v.release(found), LastEvent: before.LastEvent}, nil
}

func unjudged(k *api.Canary) string {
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
	var body api.EndCanary
	if err := readBody(r, &body); err != nil {
		return nil, err
	}
	k := s.view(r).canary()
	if k == nil || k.State != state.CanaryServing {
		return nil, noCanary()
	}
	if !meansCanary(body, k) {
		return nil, replacedCanary()
	}
	s.Log.InfoContext(r.Context(), "canary abort requested", "by", body.By)
	if err := s.propose(r, state.EndCanary{Canary: k.ID, Why: "by " + body.By}); err != nil {
		return nil, err
	}
	return s.view(r).canary(), nil
}
