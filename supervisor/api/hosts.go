package api

import (
	"context"
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

// Roles of a host in the Raft cluster.
const (
	RoleLeader   = "leader"
	RoleVoter    = "voter"
	RoleNonVoter = "non-voter"
	// RoleNone means that the host is registered but has not joined the Raft
	// cluster.
	RoleNone = "none"
)

// States of a host.
const (
	HostReady    = "ready"
	HostDraining = "draining"
	HostLost     = "lost"
)

// RemoveHost is the body of POST /v1/hosts/{name}/remove; see
// state.RemoveHost.
type RemoveHost struct {
	Force       bool `json:"force"`
	AbandonData bool `json:"abandon_data"`
}

// Tokens is the response to GET /v1/tokens, sorted by ID.
type Tokens struct {
	Tokens []Token `json:"tokens"`
}

// Token describes a join token. Its secret is shown only when the token is
// created.
type Token struct {
	ID      string    `json:"id"`
	Created time.Time `json:"created"`
	Expires time.Time `json:"expires"`
	Expired bool      `json:"expired"`
	// Hosts is the number of hosts that may join with the token, or 0 for no
	// limit. If there is a limit, Joined is the number that have joined.
	Hosts  int `json:"hosts"`
	Joined int `json:"joined"`
}

// CreateToken is the body of POST /v1/tokens. The response is a NewToken.
type CreateToken struct {
	// TTLSeconds is the token's lifetime. The default is one day.
	TTLSeconds float64 `json:"ttl_seconds"`
	// Hosts is the number of hosts that may join with the token. The default is
	// 1.
	Hosts int `json:"hosts"`
}

// HostCertificates is the response to GET /v1/host-certificates, sorted by
// host.
type HostCertificates struct {
	Certificates []HostCertificate `json:"certificates"`
}

// HostCertificate describes a certificate that authenticates a server to the
// other hosts.
type HostCertificate struct {
	state.HostCertificate
	// Member reports whether the server is a host in the cluster. If not, the
	// server received a certificate but never joined.
	Member bool `json:"member"`
}

// HelperRenewal is the response to POST /v1/helpers/renew.
type HelperRenewal struct {
	// Replaced lists the names of the outdated helper containers that were replaced.
	Replaced []string `json:"replaced,omitempty"`
	// Kept lists the names of the outdated helper containers that are in use. A drain or a reboot replaces them.
	Kept []string `json:"kept,omitempty"`
}

// RenewHelpers replaces the outdated helper containers of the host that receives the request, except if that
// would affect an application's connections or risk a failover. It returns when the host is done.
func (c *Client) RenewHelpers(ctx context.Context) (HelperRenewal, error) {
	return c.postWithoutTimeout[HelperRenewal](ctx, "v1/helpers/renew", struct{}{})
}
