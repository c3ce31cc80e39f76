package certs

import (
	"context"
	"errors"
	"net/http"
	"slices"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/state"
)

// Admin implements the operator's certificate commands.
type Admin struct{ certifier *Certifier }

// NewAdmin returns an Admin for a host's Certifier.
func NewAdmin(c *Certifier) Admin { return Admin{c} }

// ImportCertificate validates an operator-supplied certificate for a host name
// and activates it on all hosts. It also replaces the certificate that it renews for the other names that it covers.
func (a Admin) ImportCertificate(ctx context.Context, name string, cert, key []byte) error {
	now := a.certifier.cluster.Now()
	info, err := Check(cert, key, name, now)
	if err != nil {
		return &exchange.Error{Status: http.StatusUnprocessableEntity, Message: err.Error(), Hint: "nothing was changed"}
	}
	c, _ := a.certifier.cluster.Current()
	old, _ := c.Certificates.Get(name)
	bundle := Bundle{Chain: cert, Key: key}
	for other := range c.Certificates.Values() {
		renewed := other.Fingerprint == old.Fingerprint || (slices.Equal(other.Names, info.Names) && other.NotAfter.Before(info.NotAfter))
		sibling := other.Name != name && other.CA == "" && c.ProjectOfHostname(other.Name) == c.ProjectOfHostname(name)
		if !renewed || !sibling {
			continue
		}
		if _, uncovered := Check(cert, key, other.Name, now); uncovered != nil {
			continue
		}
		if err := a.certifier.keep(ctx, other.Name, bundle, nil); err != nil {
			return err
		}
	}
	// This comes last, so that an import that is repeated after a failure finds the remaining names.
	return a.certifier.keep(ctx, name, bundle, nil)
}

// Rehearse places trial orders from each permanent host. Hosts take turns because a name
// can have only one challenge response at a time.
func (a Admin) Rehearse(ctx context.Context, names []string) ([]exchange.HostRehearsal, error) {
	c, _ := a.certifier.cluster.Current()
	if c.Spec.TLS != nil && c.Spec.TLS.Staging == "" {
		return nil, &exchange.Error{Status: http.StatusConflict, Message: errNoStaging.Error()}
	}
	var out []exchange.HostRehearsal
	for _, h := range c.PermanentHosts() {
		results, err := a.on(ctx, h, names)
		if ctx.Err() != nil {
			return nil, ctx.Err()
		}
		if err != nil {
			out = append(out, exchange.HostRehearsal{Host: h.Name, Error: err.Error()})
		}
		for name, problem := range results {
			out = append(out, exchange.HostRehearsal{Host: h.Name, Name: name, Error: problem})
		}
	}
	return out, nil
}

func (a Admin) on(ctx context.Context, h state.Host, names []string) (exchange.Rehearsal, error) {
	switch {
	case h.Name == a.certifier.host:
		return a.certifier.Rehearse(ctx, names)
	case h.IsLost():
		return nil, errors.New("the host is lost")
	case a.certifier.peers == nil:
		return nil, errors.New("the host cannot be reached")
	}
	return a.certifier.peers.Rehearse(ctx, h.Peer, names)
}
