package api

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/supervisord/supervisord/internal/decide/domains"
	"github.com/supervisord/supervisord/internal/state"
)

// Domains is the status of x-ingress.domains.
type Domains struct {
	Service string `json:"service"`
	// Error is the reason why the last list was rejected. The previous list then stays.
	Error string `json:"error,omitempty"`
	// Held is the number of names that have left the list together, and are served until an operator acknowledges that.
	Held int `json:"held,omitempty"`
	// Counts maps each state to the number of its names.
	Counts map[string]int `json:"counts"`
	// Names is sorted, and has at most 100 skipped entries. It is omitted unless the caller has the read role.
	Names []Domain `json:"names,omitempty"`
}

// Domain is the status of a customer's hostname.
type Domain struct {
	// Name is lowercase ASCII, except in an entry that is no hostname.
	Name string `json:"name"`
	// State is "waiting_for_dns", "ordering", "serving", "failing" or "skipped".
	State string `json:"state"`
	// Reason describes what is in the way of the certificate or its renewal.
	Reason   string    `json:"reason,omitempty"`
	NotAfter time.Time `json:"not_after,omitzero"`
	// NextAttempt is the earliest time of the next order after a failure.
	NextAttempt time.Time `json:"next_attempt,omitzero"`
}

func (s *server) domainRoutes() []route {
	return []route{
		{pattern: "GET /v1/domains/{name}", needs: needsRead, scope: scopeCluster, summary: "Get the status of a customer's domain",
			response: Domain{}, answer: s.domain},
		{pattern: "POST /v1/domains/acknowledge", needs: needsAdmin, scope: scopeCluster,
			summary:  "Remove the domains that have left the application's list together",
			response: Domains{}, answer: s.acknowledgeDomains},
	}
}

func domainOf(d state.Domain, limits domains.Limits, offline bool) Domain {
	out := Domain{Name: d.Name, NotAfter: d.Certificate.NotAfter, NextAttempt: d.Order.Next}
	out.State, out.Reason = limits.Status(d)
	if offline && out.State == domains.Serving {
		out.State = domains.Failing
		out.Reason = "it has a certificate, but no host serves it"
	}
	return out
}

func skippedDomain(s state.SkippedDomain) Domain {
	return Domain{Name: s.Name, State: domains.Skipped, Reason: s.Reason}
}

// domains returns nil unless the view includes a site with x-ingress.domains.
func (v view) domains() *Domains {
	site, exists := domains.Site(v.entire)
	if !exists || !v.includes("") {
		return nil
	}
	l := v.entire.DomainList
	limits := domains.LimitsOf(v.entire, v.now)
	out := &Domains{Service: site.Name, Error: l.Error, Held: l.Held, Counts: map[string]int{}}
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
	slices.SortFunc(out.Names, func(a, b Domain) int { return strings.Compare(a.Name, b.Name) })
	if !v.reader {
		out.Names = nil
	}
	return out
}

// findDomain looks up a name in any spelling that the list may have.
func (v view) findDomain(text string) (Domain, bool) {
	if _, exists := domains.Site(v.entire); !exists {
		return Domain{}, false
	}
	name, err := domains.Normalize(text)
	if err != nil {
		return Domain{Name: text, State: domains.Skipped, Reason: err.Error()}, true
	}
	if d, known := v.entire.Domains.Get(name); known && d.Left.IsZero() {
		return domainOf(d, domains.LimitsOf(v.entire, v.now), v.symptoms().NoHostServesDomains()), true
	}
	for _, s := range v.entire.DomainList.Skipped {
		if s.Name == name {
			return skippedDomain(s), true
		}
	}
	return Domain{}, false
}

func (s *server) domain(r *http.Request) (any, error) {
	name := r.PathValue("name")
	if d, found := s.view(r).findDomain(name); found {
		return d, nil
	}
	return nil, &Error{
		Status: http.StatusNotFound, Message: fmt.Sprintf("the application does not list the domain %q", name),
		Hint: "the list is read every 5 seconds; supervisord certs shows whether it was rejected",
	}
}

func (s *server) acknowledgeDomains(r *http.Request) (any, error) {
	if err := s.proposeIfSupported(r, state.AcknowledgeDomains{}); err != nil {
		return nil, err
	}
	out := Domains{Counts: map[string]int{}}
	if d := s.view(r).domains(); d != nil {
		out = *d
		out.Names = nil
	}
	return out, nil
}

// renewDomain is renewCert for a customer's domain.
func (s *server) renewDomain(r *http.Request, d Domain) (any, error) {
	if err := s.propose(r, state.OrderDomain{Demand: &state.DemandCertificate{Name: d.Name}}); err != nil {
		return nil, err
	}
	v := s.view(r)
	site, _ := domains.Site(v.entire)
	out := Cert{Name: d.Name, Service: site.Name, TLS: "auto", State: CertNone, NotAfter: d.NotAfter, NextAttempt: v.now}
	if v.now.Before(d.NotAfter) {
		out.State = CertGood
	}
	return out, nil
}

// CustomerDomains provides the client calls for x-ingress.domains.
type CustomerDomains struct{ Client *Client }

// Get returns the status of a domain, or ErrNotFound if the application does not list it.
func (c CustomerDomains) Get(ctx context.Context, name string) (Domain, error) {
	return get[Domain](ctx, c.Client, "v1/domains/"+url.PathEscape(name), nil)
}

// Acknowledge allows the removal of the names that have left the list together.
func (c CustomerDomains) Acknowledge(ctx context.Context) (Domains, error) {
	return send[Domains](ctx, c.Client, http.MethodPost, "v1/domains/acknowledge", struct{}{})
}
