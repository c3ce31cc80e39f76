package peer

import (
	"context"
	"log/slog"
	"net/http"
	"net/netip"
)

const pathCheck = "/rpc/v1/check"

// Checks runs this host's part in a rehearsal of the host pool.
type Checks interface {
	// Step runs one step of a check, and returns the reason that it failed.
	Step(ctx context.Context, step CheckStep) error
}

// CheckStep is one host's part of a check. Kind determines which other fields are set.
type CheckStep struct {
	Kind string `json:"kind"`
	// Image is an image's name on the hosts, and Source is the reference that fetches it.
	Image  string `json:"image,omitempty"`
	Source string `json:"source,omitempty"`
	// Gateway is the address of the host's gateway, and From is the host that must reach its containers.
	Gateway netip.AddrPort `json:"gateway,omitzero"`
	From    CheckHost      `json:"from,omitzero"`
	// Ports lists the ports to connect to.
	Ports []CheckPort `json:"ports,omitempty"`
}

// CheckHost is a host's name and cluster address.
type CheckHost struct {
	Name string `json:"name"`
	Peer string `json:"peer"`
}

// CheckPort is an "IP:port" address, and its purpose for an error message.
type CheckPort struct {
	Address string `json:"address"`
	Purpose string `json:"purpose"`
}

func serveChecks(mux *http.ServeMux, log *slog.Logger, c Checks) {
	if c != nil {
		serve(mux, log, pathCheck, func(r *http.Request, step CheckStep) (none, error) { return none{}, c.Step(r.Context(), step) })
	}
}

// Check calls [Checks.Step] on the host at address.
func (c *Client) Check(ctx context.Context, address string, step CheckStep) error {
	_, err := call[none](ctx, c, address, pathCheck, step)
	return err
}
