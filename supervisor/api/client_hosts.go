package api

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"strings"
)

// Host returns the named host, or ErrNotFound.
func (c *Client) Host(ctx context.Context, name string) (Host, error) {
	return get[Host](ctx, c, "v1/hosts/"+url.PathEscape(name), nil)
}

// DrainHost excludes a host from placement and moves its movable instances to
// other hosts. Like all calls that make changes, it fails with ErrNotFound,
// ErrRefused, ErrForbidden or ErrUnavailable.
func (c *Client) DrainHost(ctx context.Context, name string) (Host, error) {
	return send[Host](ctx, c, http.MethodPost, "v1/hosts/"+url.PathEscape(name)+"/drain", struct{}{})
}

// DrainHostPermanently is DrainHost for a host that will be removed. Its standbys and WAL receivers move too.
func (c *Client) DrainHostPermanently(ctx context.Context, name string) (Host, error) {
	r, err := c.request(ctx, http.MethodPost, "v1/hosts/"+url.PathEscape(name)+"/drain", url.Values{"permanent": {"true"}}, strings.NewReader("{}"))
	if err != nil {
		return Host{}, err
	}
	r.Header.Set("Content-Type", "application/json")
	return roundTrip[Host](c, r)
}

// ResumeHost makes a drained host available for placement again.
func (c *Client) ResumeHost(ctx context.Context, name string) (Host, error) {
	return send[Host](ctx, c, http.MethodPost, "v1/hosts/"+url.PathEscape(name)+"/resume", struct{}{})
}

// RemoveHost permanently removes a host from the cluster.
func (c *Client) RemoveHost(ctx context.Context, name string, how RemoveHost) (Host, error) {
	return send[Host](ctx, c, http.MethodPost, "v1/hosts/"+url.PathEscape(name)+"/remove", how)
}

// RehearsePool starts a rehearsal, in which the host pool creates, checks and deletes one machine.
func (c *Client) RehearsePool(ctx context.Context) (PoolRehearsal, error) {
	return send[PoolRehearsal](ctx, c, http.MethodPost, "v1/hosts/rehearse", struct{}{})
}

// RehearsePoolAndKeep is RehearsePool, except that the machine is kept for state.KeepMachineFor.
func (c *Client) RehearsePoolAndKeep(ctx context.Context) (PoolRehearsal, error) {
	r, err := c.request(ctx, http.MethodPost, "v1/hosts/rehearse", url.Values{"keep": {"true"}}, strings.NewReader("{}"))
	if err != nil {
		return PoolRehearsal{}, err
	}
	r.Header.Set("Content-Type", "application/json")
	return roundTrip[PoolRehearsal](c, r)
}

// Admissions provides the client calls for join tokens and host certificates.
type Admissions struct{ Client *Client }

// Tokens lists the join tokens.
func (a Admissions) Tokens(ctx context.Context) (Tokens, error) {
	return get[Tokens](ctx, a.Client, "v1/tokens", nil)
}

// CreateToken creates a join token.
func (a Admissions) CreateToken(ctx context.Context, t CreateToken) (NewToken, error) {
	return send[NewToken](ctx, a.Client, http.MethodPost, "v1/tokens", t)
}

// RevokeToken revokes a join token.
func (a Admissions) RevokeToken(ctx context.Context, id string) (Tokens, error) {
	return send[Tokens](ctx, a.Client, http.MethodDelete, "v1/tokens/"+url.PathEscape(id), struct{}{})
}

// Certificates lists the host certificates.
func (a Admissions) Certificates(ctx context.Context) (HostCertificates, error) {
	return get[HostCertificates](ctx, a.Client, "v1/host-certificates", nil)
}

// RevokeCertificate revokes a host certificate.
func (a Admissions) RevokeCertificate(ctx context.Context, serial string) (HostCertificates, error) {
	return send[HostCertificates](ctx, a.Client, http.MethodDelete, "v1/host-certificates/"+url.PathEscape(serial), struct{}{})
}

// send sends a request with a JSON body and decodes the response.
func send[T any](ctx context.Context, c *Client, method, path string, body any) (T, error) {
	var zero T
	data, err := json.Marshal(body)
	if err != nil {
		return zero, fmt.Errorf("request %s: %w", path, err)
	}
	r, err := c.request(ctx, method, path, nil, bytes.NewReader(data))
	if err != nil {
		return zero, err
	}
	r.Header.Set("Content-Type", "application/json")
	return roundTrip[T](c, r)
}
