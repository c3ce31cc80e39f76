package api

import (
	"context"
	"net/http"
	"net/url"
	"time"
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

// CustomerDomains provides the client calls for x-ingress.domains.
type CustomerDomains struct{ Client *Client }

// Get returns the status of a domain, or ErrNotFound if the application does not list it.
func (c CustomerDomains) Get(ctx context.Context, name string) (Domain, error) {
	return c.Client.get[Domain](ctx, "v1/domains/"+url.PathEscape(name), nil)
}

// Acknowledge allows the removal of the names that have left the list together.
func (c CustomerDomains) Acknowledge(ctx context.Context) (Domains, error) {
	return c.Client.send[Domains](ctx, http.MethodPost, "v1/domains/acknowledge", struct{}{})
}
