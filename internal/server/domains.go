package server

import (
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/supervisord/supervisord/internal/decide/domains"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/supervisor/api"
)

func (s *server) domainRoutes() []route {
	return []route{
		{pattern: "GET /v1/domains/{name}", needs: needsRead, scope: scopeCluster, summary: "Get the status of a customer's domain",
			response: api.Domain{}, answer: s.domain},
		{pattern: "POST /v1/domains/acknowledge", needs: needsAdmin, scope: scopeCluster,
			summary:  "Remove the domains that have left the application's list together",
			response: api.Domains{}, answer: s.acknowledgeDomains},
	}
}

func domainOf(d state.Domain, limits domains.Limits, offline bool) api.Domain {
	out := api.Domain{Name: d.Name, NotAfter: d.Certificate.NotAfter, NextAttempt: d.Order.Next}
	out.State, out.Reason = limits.Status(d)
	if offline && out.State == domains.Serving {
		out.State = domains.Failing
		out.Reason = "it has a certificate, but no host serves it"
	}
	return out
}

func skippedDomain(s state.SkippedDomain) api.Domain {
	return api.Domain{Name: s.Name, State: domains.Skipped, Reason: s.Reason}
}

// domains returns nil unless the view includes a site with x-ingress.domains.
func (v view) domains() *api.Domains {
	site, exists := domains.Site(v.entire)
	if !exists || !v.includes("") {
		return nil
	}
	l := v.entire.DomainList
	limits := domains.LimitsOf(v.entire, v.now)
	out := &api.Domains{Service: site.Name, Error: l.Error, Held: l.Held, Counts: map[string]int{}}
	offline := v.symptoms().NoHostServesDomains()
	for d := range v.entire.Domains.Values() {
		if d.Left.IsZero() {
			one := domainOf(d, limits, offline)
			out.Names = append(out.Names, one)
			out.Counts[one.State]++
		}
	}
	for _, s := range l.Skipped {
		out.Names = append(out.Names, skippedDomain(s))
		out.Counts[domains.Skipped] = l.SkippedCount
	}
	slices.SortFunc(out.Names, func(a, b api.Domain) int { return strings.Compare(a.Name, b.Name) })
	if !v.reader {
		out.Names = nil
	}
	return out
}

// findDomain looks up a name in any spelling that the list may have.
func (v view) findDomain(text string) (api.Domain, bool) {
	if _, exists := domains.Site(v.entire); !exists {
		return api.Domain{}, false
	}
	name, err := domains.Normalize(text)
	if err != nil {
		return api.Domain{Name: text, State: domains.Skipped, Reason: err.Error()}, true
	}
	if d, known := v.entire.Domains.Get(name); known && d.Left.IsZero() {
		return domainOf(d, domains.LimitsOf(v.entire, v.now), v.symptoms().NoHostServesDomains()), true
	}
	for _, s := range v.entire.DomainList.Skipped {
		if s.Name == name {
			return skippedDomain(s), true
		}
	}
	return api.Domain{}, false
}

func (s *server) domain(r *http.Request) (any, error) {
	name := r.PathValue("name")
	if d, found := s.view(r).findDomain(name); found {
		return d, nil
	}
	return nil, &api.Error{
		Status: http.StatusNotFound, Message: fmt.Sprintf("the application does not list the domain %q", name),
		Hint: "the list is read every 5 seconds; supervisord certs shows whether it was rejected",
	}
}

func (s *server) acknowledgeDomains(r *http.Request) (any, error) {
	if err := s.proposeIfSupported(r, state.AcknowledgeDomains{}); err != nil {
		return nil, err
	}
	out := api.Domains{Counts: map[string]int{}}
	if d := s.view(r).domains(); d != nil {
		out = *d
		out.Names = nil
	}
	return out, nil
}

// renewDomain is renewCert for a customer's domain.
func (s *server) renewDomain(r *http.Request, d api.Domain) (any, error) {
	if err := s.propose(r, state.OrderDomain{Demand: &state.DemandCertificate{Name: d.Name}}); err != nil {
		return nil, err
	}
	v := s.view(r)
	site, _ := domains.Site(v.entire)
	out := api.Cert{Name: d.Name, Service: site.Name, TLS: "auto", State: api.CertNone, NotAfter: d.NotAfter, NextAttempt: v.now}
	if v.now.Before(d.NotAfter) {
		out.State = api.CertGood
	}
	return out, nil
}
