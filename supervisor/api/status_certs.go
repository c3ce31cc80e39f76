package api

// MissingCertificate is a hostname with TLS that browsers reject, because it has no valid certificate.
type MissingCertificate struct {
	Hostname string `json:"hostname"`
	// Reason explains why there is no certificate. Hint is the next step, and is omitted while Pending is set.
	Reason string `json:"reason"`
	Hint   string `json:"hint,omitempty"`
	// Pending reports whether an order is in progress or about to start. Otherwise no certificate arrives soon.
	Pending bool `json:"pending,omitzero"`
	// ServesHTTP reports whether the hostname serves HTTP meanwhile, as it did before it got TLS.
	ServesHTTP bool `json:"serves_http,omitzero"`
}
