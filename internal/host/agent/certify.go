package agent

import (
	"context"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig"
)

// Certifier supplies this host's TLS certificates.
type Certifier interface {
	// Certify fills in the TLS parts of a configuration: addresses,
	// certificates and the ACME challenge server. A name without any
	// certificate is omitted, so that only its site keeps its previous
	// configuration.
	Certify(ctx context.Context, c state.Cluster, cfg lbconfig.Config) lbconfig.Config
}

// certified returns cfg with its TLS settings filled in.
func (r *router) certified(ctx context.Context, c state.Cluster, cfg lbconfig.Config) lbconfig.Config {
	if r.Certify == nil {
		return cfg
	}
	return r.Certify.Certify(ctx, c, cfg)
}
