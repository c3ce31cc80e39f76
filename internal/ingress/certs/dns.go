package certs

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/mholt/acmez/v3"
	"github.com/mholt/acmez/v3/acme"

	"github.com/supervisord/supervisord/internal/base/program"
	"github.com/supervisord/supervisord/internal/ingress/dnszone"
	"github.com/supervisord/supervisord/internal/state"
)

// DNS configures how DNS challenge records are set.
type DNS struct {
	// Exec is a program and its leading arguments. It is also passed "present"
	// or "cleanup", the record name and the record value.
	Exec []string
	// Server, Zone, KeyName and Algorithm configure dynamic updates (RFC 2136),
	// which are used if Exec is empty. KeyFile holds the key in base64.
	Server, Zone, KeyName, Algorithm, KeyFile string
	// Cloudflare and Route53 are alternatives to Server.
	Cloudflare *state.Cloudflare
	Route53    *state.Route53
	// Wait is the delay between setting a record and validation by the CA.
	Wait time.Duration
}

// dnsSolver solves DNS challenges with TXT records.
type dnsSolver struct {
	DNS
	// updating serializes the updates. A domain and its wildcard share a record name, and an
	// update at Route 53 reads and rewrites all values of a name.
	updating *sync.Mutex
}

var (
	_ acmez.Solver = dnsSolver{}
	_ acmez.Waiter = dnsSolver{}
)

// Present implements acmez.Solver.
func (d dnsSolver) Present(ctx context.Context, c acme.Challenge) error {
	if len(d.Exec) > 0 {
		return d.run(ctx, "present", c)
	}
	return d.update(ctx, c, (*dnszone.Zone).Add)
}

// CleanUp implements acmez.Solver.
func (d dnsSolver) CleanUp(ctx context.Context, c acme.Challenge) error {
	if len(d.Exec) > 0 {
		return d.run(ctx, "cleanup", c)
	}
	return d.update(ctx, c, (*dnszone.Zone).Delete)
}

// Wait implements acmez.Waiter.
func (d dnsSolver) Wait(ctx context.Context, _ acme.Challenge) error {
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(d.DNS.Wait):
		return nil
	}
}

// run runs the Exec program and includes its output in any error.
func (d dnsSolver) run(ctx context.Context, what string, c acme.Challenge) error {
	out, err := program.Run(ctx, slices.Concat(d.Exec, []string{what, c.DNS01TXTRecordName(), c.DNS01KeyAuthorization()}))
	if err != nil {
		return fmt.Errorf("%s %s %s: %w: %.500s", d.Exec[0], what, c.DNS01TXTRecordName(), err, out)
	}
	return nil
}

// update adds or deletes the record of a challenge.
func (d dnsSolver) update(ctx context.Context, c acme.Challenge, do func(*dnszone.Zone, context.Context, ...dnszone.Record) error) error {
	provider := state.DNSProvider{Cloudflare: d.Cloudflare, Route53: d.Route53}
	if d.Server != "" {
		provider.RFC2136 = &state.RFC2136{Server: d.Server, Zone: d.Zone, KeyName: d.KeyName, Algorithm: d.Algorithm, KeyFile: d.KeyFile}
	}
	d.updating.Lock()
	defer d.updating.Unlock()
	zone, err := dnszone.Open(ctx, provider, nil)
	if err != nil {
		return err
	}
	return do(zone, ctx, dnszone.Record{Domain: c.DNS01TXTRecordName(), Text: c.DNS01KeyAuthorization(), TTL: time.Minute})
}
