package server

import (
	"cmp"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/supervisor/api"
)

func (s *server) adoptionsNow() api.Adoptions {
	c, _ := s.backend.Current()
	t := api.Adoptions{Project: c.Spec.Project, Adoptions: []state.ServiceAdoption{}, LastEvent: c.LastEvent}
	for one := range c.Adoptions.Values() {
		t.Adoptions = append(t.Adoptions, one)
	}
	return t
}

func (s *server) adoption(r *http.Request) (any, error) {
	named := map[string]string{}
	for _, text := range r.URL.Query()["container"] {
		name, service, ok := strings.Cut(text, "=")
		if !ok || name == "" || service == "" {
			return nil, invalid("container %q: expected NAME=SERVICE", text)
		}
		named[name] = service
	}
	out := s.adoptionsNow()
	var err error
	out.Candidates, err = s.candidates(r, named)
	return out, err
}

// candidates collects the candidates from all hosts and marks those whose
// adoption would be rejected.
func (s *server) candidates(r *http.Request, named map[string]string) ([]state.Candidate, error) {
	all, err := s.backend.All(r.Context(), named)
	if err != nil {
		return nil, notCommitted(err)
	}
	slices.SortFunc(all, func(a, b state.Candidate) int {
		return cmp.Or(cmp.Compare(a.Service, b.Service), cmp.Compare(a.Name, b.Name), cmp.Compare(a.Host, b.Host))
	})
	if err := checkNamedContainers(named, all); err != nil {
		return nil, err
	}
	c, _ := s.backend.Current()
	for service, cmd := range adoptions(all, "") {
		_, errs := state.Apply(c, c.Index+1, state.Proposal{At: c.Time, Commands: []state.Command{cmd}})
		if errs[0] == nil {
			continue
		}
		for n := range all {
			if all[n].Service == service && adoptable(all[n]) {
				all[n].Cannot = reasonOf(errs[0])
			}
		}
	}
	return all, nil
}

// checkNamedContainers checks that each named container exists on exactly one host.
func checkNamedContainers(named map[string]string, all []state.Candidate) error {
	for _, ref := range slices.Sorted(maps.Keys(named)) {
		var on []string
		for _, k := range all {
			if ref == k.Name || ref == k.Host+"/"+k.Name {
				on = append(on, k.Host)
			}
		}
		switch len(on) {
		case 0:
			return &api.Error{Status: http.StatusNotFound, Message: fmt.Sprintf("container %s not found", ref), Hint: "run docker ps on the host to list its containers"}
		case 1:
		default:
			return invalid("container %s exists on %s: specify one as HOST/%s", ref, strings.Join(on, ", "), ref)
		}
	}
	return nil
}

func adoptable(k state.Candidate) bool { return k.Cannot == "" && k.Unhealthy == "" && k.Adopted == "" }

// adoptions returns the commands that adopt all adoptable containers, keyed by
// service.
func adoptions(all []state.Candidate, by string) map[string]state.Adopt {
	cmds := map[string]state.Adopt{}
	for _, k := range all {
		if !adoptable(k) {
			continue
		}
		cmd := cmds[k.Service]
		cmd.By = by
		cmd.Containers = append(cmd.Containers, k.Adoptee)
		cmds[k.Service] = cmd
	}
	return cmds
}

// adopt commits the requested adoptions in one proposal. A service is adopted
// completely or not at all, because otherwise nginx would route to only some of
// the containers that its clients use.
func (s *server) adopt(r *http.Request) (any, error) {
	var body api.Adopt
	if err := readBody(r, &body); err != nil {
		return nil, err
	}
	all, err := s.candidates(r, body.Containers)
	if err != nil {
		return nil, err
	}
	if all, err = requestedCandidates(body, all); err != nil {
		return nil, err
	}
	out := s.adoptionsNow()
	by := adoptions(all, body.By)
	var cmds []state.Command
	for _, service := range slices.Sorted(maps.Keys(by)) {
		cmds = append(cmds, by[service])
	}
	if len(cmds) == 0 {
		return nil, &api.Error{Status: http.StatusConflict, Message: "no containers can be adopted", Hint: "run supervisord adopt to see the candidates and what prevents their adoption"}
	}
	s.Log.InfoContext(r.Context(), "adoption requested", "services", slices.Sorted(maps.Keys(by)), "by", body.By)
	if err := s.backend.Propose(r.Context(), cmds...); err != nil {
		return nil, notCommitted(err)
	}
	out.Candidates, out.Adoptions = all, s.adoptionsNow().Adoptions
	return out, nil
}

// requestedCandidates returns the requested candidates, omitting any service with a
// container that cannot be adopted. It returns an error if such a container or
// its service was requested by name.
func requestedCandidates(body api.Adopt, all []state.Candidate) ([]state.Candidate, error) {
	everything := len(body.Services) == 0 && len(body.Containers) == 0
	left := map[string]bool{}
	var out []state.Candidate
	for _, k := range all {
		_, named := body.Containers[k.Name]
		if _, withHost := body.Containers[k.Host+"/"+k.Name]; withHost {
			named = true
		}
		asked := named || slices.Contains(body.Services, k.Service)
		why := cmp.Or(k.Cannot, k.Unhealthy)
		switch {
		case why != "" && asked:
			return nil, &api.Error{Status: http.StatusConflict, Message: fmt.Sprintf("%s cannot be adopted: %s", k.Name, why)}
		case why != "":
			left[k.Service] = true
		case asked, everything:
			out = append(out, k)
		}
	}
	if everything {
		out = slices.DeleteFunc(out, func(k state.Candidate) bool { return left[k.Service] })
	}
	for _, service := range body.Services {
		if !slices.ContainsFunc(all, func(k state.Candidate) bool { return k.Service == service }) {
			return nil, &api.Error{Status: http.StatusNotFound, Message: fmt.Sprintf("docker compose is not running service %q", service)}
		}
	}
	return out, nil
}

func finish(d api.Decide) state.Command {
	return state.FinishAdoption{Services: d.Services, By: d.By}
}

func returnCommand(d api.Decide) state.Command {
	return state.ReturnAdopted{Services: d.Services, Own: d.Own, Partly: d.Partly, By: d.By}
}

func ignore(d api.Decide) state.Command {
	return state.IgnoreForeign{Services: d.Services, By: d.By}
}

// decide returns a handler that commits a decision about adopted or discovered
// containers.
func (s *server) decide(command func(api.Decide) state.Command) func(*http.Request) (any, error) {
	return func(r *http.Request) (any, error) {
		var body api.Decide
		if err := readBody(r, &body); err != nil {
			return nil, err
		}
		cmd := command(body)
		out := s.adoptionsNow()
		if _, replaces := cmd.(state.FinishAdoption); replaces {
			// Pull first, so that a stopped container's replacement does not
			// wait for its image.
			if err := s.backend.HaveImages(r.Context(), s.adoptedServices(body.Services)); err != nil {
				return nil, notCommitted(err)
			}
		}
		s.Log.InfoContext(r.Context(), "adoption change requested", "command", state.Kind(cmd), "services", body.Services, "by", body.By)
		if err := s.propose(r, cmd); err != nil {
			return nil, err
		}
		out.Adoptions = s.adoptionsNow().Adoptions
		return out, nil
	}
}

func (s *server) adoptedServices(of []string) []string {
	c, _ := s.backend.Current()
	names := map[string]bool{}
	for i := range c.Instances.Values() {
		if i.IsAdopted() && (len(of) == 0 || slices.Contains(of, i.Service)) {
			names[i.Service] = true
		}
	}
	return slices.Sorted(maps.Keys(names))
}
