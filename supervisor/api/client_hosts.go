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
	return c.get[Host](ctx, "v1/hosts/"+url.PathEscape(name), nil)
}

// DrainHost excludes a host from placement and moves its movable instances to
// other hosts. Like all calls that make changes, it fails with ErrNotFound,
// ErrRefused, ErrForbidden or ErrUnavailable.
func (c *Client) DrainHost(ctx context.Context, name string) (Host, error) {
	return c.send[Host](ctx, http.MethodPost, "v1/hosts/"+url.PathEscape(name)+"/drain", struct{}{})
}

// DrainHostPermanently is DrainHost for a host that will be removed. Its standbys and WAL receivers move too.
func (c *Client) DrainHostPermanently(ctx context.Context, name string) (Host, error) {
	r, err := c.request(ctx, http.MethodPost, "v1/hosts/"+url.PathEscape(name)+"/drain", url.Values{"permanent": {"true"}}, strings.NewReader("{}"))
	if err != nil {
		return Host{}, err
	}
	r.Header.Set("Content-Type", "application/json")
	return c.roundTrip[Host](r)
}

// ResumeHost makes a drained host available for placement again.
func (c *Client) ResumeHost(ctx context.Context, name string) (Host, error) {
	return c.send[Host](ctx, http.MethodPost, "v1/hosts/"+url.PathEscape(name)+"/resume", struct{}{})
}

// RemoveHost permanently removes a host from the cluster.
func (c *Client) RemoveHost(ctx context.Context, name string, how RemoveHost) (Host, error) {
	return c.send[Host](ctx, http.MethodPost, "v1/hosts/"+url.PathEscape(name)+"/remove", how)
}

// RehearsePool starts a rehearsal, in which the host pool creates, checks and deletes one machine.
func (c *Client) RehearsePool(ctx context.Context) (PoolRehearsal, error) {
	return c.send[PoolRehearsal](ctx, http.MethodPost, "v1/hosts/rehearse", struct{}{})
}

// RehearsePoolAndKeep is RehearsePool, except that the machine is kept for state.KeepMachineFor.
func (c *Client) RehearsePoolAndKeep(ctx context.Context) (PoolRehearsal, error) {
	r, err := c.request(ctx, http.MethodPost, "v1/hosts/rehearse", url.Values{"keep": {"true"}}, strings.NewReader("{}"))
	if err != nil {
		return PoolRehearsal{}, err
	}
	r.Header.Set("Content-Type", "application/json")
	return c.roundTrip[PoolRehearsal](r)
}

// Admissions provides the client calls for join tokens and host certificates.
type Admissions struct{ Client *Client }

// Tokens lists the join tokens.
func (a Admissions) Tokens(ctx context.Context) (Tokens, error) {
	return a.Client.get[Tokens](ctx, "v1/tokens", nil)
}

// CreateToken creates a join token.
func (a Admissions) CreateToken(ctx context.Context, t CreateToken) (NewToken, error) {
	return a.Client.send[NewToken](ctx, http.MethodPost, "v1/tokens", t)
}

// RevokeToken revokes a join token.
func (a Admissions) RevokeToken(ctx context.Context, id string) (Tokens, error) {
	return a.Client.send[Tokens](ctx, http.MethodDelete, "v1/tokens/"+url.PathEscape(id), struct{}{})
}

// Certificates lists the host certificates.
func (a Admissions) Certificates(ctx context.Context) (HostCertificates, error) {
	return a.Client.get[HostCertificates](ctx, "v1/host-certificates", nil)
}

// RevokeCertificate revokes a host certificate.
func (a Admissions) RevokeCertificate(ctx context.Context, serial string) (HostCertificates, error) {
	return a.Client.send[HostCertificates](ctx, http.MethodDelete, "v1/host-certificates/"+url.PathEscape(serial), struct{}{})
}

// send sends a request with a JSON body and decodes the response.
func (c *Client) send[T any](ctx context.Context, method, path string, body any) (T, error) {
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
	return c.roundTrip[T](r)
}
