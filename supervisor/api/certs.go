package api

import (
	"context"
	"net/http"
	"net/url"
	"time"

	"github.com/supervisord/supervisord/internal/observe/health"
)

// Certificate states.
const (
	// CertGood means that the certificate is valid.
	CertGood = health.CertGood
	// CertNone means that there is no certificate, so the hostname is served
	// with an untrusted one.
	CertNone = health.CertNone
	// CertOverdue means that the certificate is valid but should have been
	// renewed by now.
	CertOverdue = health.CertOverdue
	// CertExpired means that the certificate has expired.
	CertExpired = health.CertExpired
)

// Certs is the response to GET /v1/certs, sorted by name.
type Certs struct {
	// At is the daemon's time of the response.
	At time.Time `json:"at"`
	// CA is the ACME directory that certificates are ordered from, and
	// Challenge the type of challenge used. Both are omitted if no certificates
	// are ordered.
	CA        string `json:"ca,omitempty"`
	Challenge string `json:"challenge,omitempty"`
	// OrdersToday is the number of orders in the last 24 hours, and
	// OrdersPerDay the limit.
	OrdersToday  int    `json:"orders_today"`
	OrdersPerDay int    `json:"orders_per_day"`
	Certs        []Cert `json:"certs"`
	// Domains is omitted unless a service has x-ingress.domains.
	Domains *Domains `json:"domains,omitempty"`
}

// Cert describes the certificate of a TLS hostname and the results of its
// orders.
type Cert struct {
	Name    string `json:"name"`
	Service string `json:"service"`
	// TLS is "auto" if the certificate is ordered, and "manual" if an operator
	// supplies it.
	TLS   string `json:"tls"`
	State string `json:"state"`
	// These fields describe the certificate and are omitted if there is none.
	// Imported is set if an operator supplied it.
	Issuer      string    `json:"issuer,omitempty"`
	Names       []string  `json:"names,omitempty"`
	Fingerprint string    `json:"fingerprint,omitempty"`
	NotBefore   time.Time `json:"not_before,omitzero"`
	NotAfter    time.Time `json:"not_after,omitzero"`
	RenewAt     time.Time `json:"renew_at,omitzero"`
	Imported    bool      `json:"imported,omitempty"`
	// LastAttempt is when the last order started, and Host is where. Ordering
	// is set while it is in progress.
	LastAttempt time.Time `json:"last_attempt,omitzero"`
	Host        string    `json:"host,omitempty"`
	Ordering    bool      `json:"ordering,omitempty"`
	// Failures counts the failed orders since the last success. For the last
	// failure, Error is the message, FailedChallenge the challenge, and
	// FailedAt the host, if known.
	Failures        int    `json:"failures,omitempty"`
	Error           string `json:"error,omitempty"`
	FailedChallenge string `json:"failed_challenge,omitempty"`
	FailedAt        string `json:"failed_at,omitempty"`
	// NextAttempt is the earliest time of the next order. It is omitted if the
	// certificate is not ordered.
	NextAttempt time.Time `json:"next_attempt,omitzero"`
	// Waits describes anything else that the next order is waiting for.
	Waits string `json:"waits,omitempty"`
}

// ImportCert is the body of POST /v1/certs/{name}/import.
type ImportCert struct {
	// Cert and Key are in PEM format. Cert holds the certificate followed by
	// its chain.
	Cert string `json:"cert"`
	Key  string `json:"key"`
}

// String returns a placeholder to keep the key out of logs.
func (ImportCert) String() string { return "certificate and key" }

// Rehearse is the body of POST /v1/certs/rehearse. If Names is empty, all
// automatically ordered names are tested.
type Rehearse struct {
	Names []string `json:"names,omitempty"`
}

// Rehearsed is the response to POST /v1/certs/rehearse, sorted by host and
// name.
type Rehearsed struct {
	// CA is the ACME directory that was used.
	CA      string      `json:"ca"`
	Results []Rehearsal `json:"results"`
}

// Certs returns the status of the certificates.
func (c *Client) Certs(ctx context.Context) (Certs, error) {
	return c.get[Certs](ctx, "v1/certs", nil)
}

// RenewCert orders a certificate now instead of at its next attempt.
func (c *Client) RenewCert(ctx context.Context, name string) (Cert, error) {
	return c.send[Cert](ctx, http.MethodPost, "v1/certs/"+url.PathEscape(name)+"/renew", struct{}{})
}

// ImportCert imports a certificate and its key for a hostname.
func (c *Client) ImportCert(ctx context.Context, name string, body ImportCert) (Cert, error) {
	return c.send[Cert](ctx, http.MethodPost, "v1/certs/"+url.PathEscape(name)+"/import", body)
}

// Rehearse places test orders from each host, which takes a few seconds for
// each.
func (c *Client) Rehearse(ctx context.Context, names []string) (Rehearsed, error) {
	return c.postWithoutTimeout[Rehearsed](ctx, "v1/certs/rehearse", Rehearse{Names: names})
}
