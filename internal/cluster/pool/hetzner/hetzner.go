// Package hetzner manages the machines of a host pool in Hetzner Cloud.
package hetzner

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"time"

	"github.com/hetznercloud/hcloud-go/v2/hcloud"

	"github.com/supervisord/supervisord/internal/base/ctxtime"
	"github.com/supervisord/supervisord/internal/base/text"
	"github.com/supervisord/supervisord/internal/cluster/pool"
	"github.com/supervisord/supervisord/internal/state"
)

const (
	// ownerLabel marks the servers that a pool has created. Its value is the result of state.PoolStatus.Owner.
	ownerLabel = "supervisord-cluster"
	// callTimeout is the timeout for a method of Provider, including retries.
	callTimeout    = 5 * time.Minute
	requestTimeout = 30 * time.Second
	maxResponse    = 8 << 20
)

// Provider manages the servers of one cluster. It is safe for concurrent use.
type Provider struct {
	api     *hcloud.Client
	config  state.Hetzner
	cluster string
}

// Open returns the provider for spec.HostPool.Hetzner, which must be set. It sends no request.
func Open(spec state.Spec, cluster string) (*Provider, error) {
	return open(spec, cluster, http.DefaultTransport)
}

func open(spec state.Spec, cluster string, transport http.RoundTripper) (*Provider, error) {
	if cluster == "" {
		// Every server without the label would count as ours.
		return nil, errors.New("the cluster has no ID to label its servers with")
	}
	config := *spec.HostPool.Hetzner
	token, err := readToken(spec.Inputs, config.TokenFile)
	if err != nil {
		return nil, fmt.Errorf("read the Hetzner token: %w", err)
	}
	// The client retries rate limits, conflicts and timeouts five times, with backoff.
	api := hcloud.NewClient(
		hcloud.WithEndpoint(cmp.Or(config.Endpoint, hcloud.Endpoint)),
		hcloud.WithToken(token),
		hcloud.WithApplication("supervisord", ""),
		hcloud.WithHTTPClient(&http.Client{Transport: boundedTransport{transport}, Timeout: requestTimeout}),
		hcloud.WithPollOpts(hcloud.PollOpts{BackoffFunc: pollDelay}),
	)
	return &Provider{api: api, config: config, cluster: cluster}, nil
}

// pollDelay spaces out polls, because all clients of a project share one request per second.
func pollDelay(polls int) time.Duration { return ctxtime.Backoff(polls+1, time.Second, 5*time.Second) }

// boundedTransport limits the size of responses, which the client reads into memory.
type boundedTransport struct{ next http.RoundTripper }

func (t boundedTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	response, err := t.next.RoundTrip(r)
	if err == nil {
		response.Body = http.MaxBytesReader(nil, response.Body, maxResponse)
	}
	return response, err
}

func readToken(inputs *state.Inputs, path string) (string, error) {
	data, err := readFile(inputs, path)
	if err != nil {
		return "", err
	}
	token, ok := text.Token(data)
	if !ok {
		return "", fmt.Errorf("%s must contain the token and nothing else", path)
	}
	return token, nil
}

// readFile prefers the revision's copy of a file, which every leader has.
func readFile(inputs *state.Inputs, path string) ([]byte, error) {
	if inputs != nil {
		for _, f := range inputs.Files {
			if filepath.Join(inputs.Dir, f.Name) == filepath.Clean(path) {
				return f.Data, nil
			}
		}
	}
	return os.ReadFile(path)
}

// List returns the names of the servers that have the cluster's label.
func (p *Provider) List(ctx context.Context) ([]string, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	servers, err := p.api.Server.AllWithOpts(ctx, hcloud.ServerListOpts{
		LabelSelector: ownerLabel + "=" + p.cluster,
		// New servers must not shift the pages.
		Sort: []string{"id:asc"},
	})
	if err != nil {
		return nil, fmt.Errorf("list the servers at Hetzner: %w", markUnauthorized(err))
	}
	var names []string
	for _, s := range servers {
		names = append(names, s.Name)
	}
	return names, nil
}

// Delete deletes a server and waits until it is gone. It rejects a server without the cluster's label.
func (p *Provider) Delete(ctx context.Context, name string) error {
	return markUnauthorized(p.delete(ctx, name))
}

// markUnauthorized wraps pool.ErrUnauthorized around the error for an unknown or revoked token.
func markUnauthorized(err error) error {
	if hcloud.IsError(err, hcloud.ErrorCodeUnauthorized) {
		return fmt.Errorf("%w: %w", pool.ErrUnauthorized, err)
	}
	return err
}

func (p *Provider) delete(ctx context.Context, name string) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	for polls := 0; ; polls++ {
		server, err := p.find(ctx, name)
		if err != nil || server == nil {
			return err
		}
		result, _, err := p.api.Server.DeleteWithResult(ctx, server)
		// A server is locked while another action runs, such as its creation.
		if hcloud.IsError(err, hcloud.ErrorCodeLocked) && ctxtime.Sleep(ctx, pollDelay(polls)) == nil {
			continue
		}
		if hcloud.IsError(err, hcloud.ErrorCodeNotFound) {
			return nil
		}
		if err == nil {
			err = p.api.Action.WaitFor(ctx, result.Action)
		}
		if err != nil {
			return fmt.Errorf("delete the server at Hetzner: %w", err)
		}
		return nil
	}
}

// find returns the cluster's server with a name, or nil if the name is unused.
func (p *Provider) find(ctx context.Context, name string) (*hcloud.Server, error) {
	server, _, err := p.api.Server.GetByName(ctx, name)
	if err != nil {
		return nil, fmt.Errorf("look up the server at Hetzner: %w", err)
	}
	if server != nil && server.Labels[ownerLabel] != p.cluster {
		return nil, fmt.Errorf("server %s at Hetzner lacks the label %s=%s; add the label, or rename or delete the server",
			name, ownerLabel, p.cluster)
	}
	return server, nil
}
