package api

import "context"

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
	return postWithoutTimeout[HelperRenewal](ctx, c, "v1/helpers/renew", struct{}{})
}
