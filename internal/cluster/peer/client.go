package peer

import (
	"bytes"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"sync/atomic"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/state"
)

// Client calls other daemons by address. It is safe for concurrent use. An
// error is a NotLeaderError, a RemoteError or a transport error. After a
// transport error, the call may or may not have taken effect.
type Client struct {
	http *http.Client
	// jsonLeader is the address of the leader if it reads only JSON.
	jsonLeader *atomic.Pointer[string]
	Archive
	shelf
}

// shelf groups the image-related calls.
type shelf struct{ c *Client }

// NewClient returns a Client that uses c. Connections that c dials for
// "http://ADDRESS" must be authenticated as belonging to the cluster.
func NewClient(c *http.Client) *Client {
	client := &Client{http: c, jsonLeader: new(atomic.Pointer[string]), Archive: Archive{c}}
	client.shelf = shelf{client}
	return client
}

// Propose calls [Log.Accept] on the host at address.
func (c *Client) Propose(ctx context.Context, address string, proposal []byte) (exchange.Receipt, error) {
	return call[exchange.Receipt](ctx, c, address, pathPropose, json.RawMessage(proposal))
}

// Standing calls [Log.Standing] on the host at address.
func (c *Client) Standing(ctx context.Context, address string) (exchange.Standing, error) {
	return call[exchange.Standing](ctx, c, address, pathStanding, none{})
}

// Enter calls [Members.Enter] on the host at address.
func (c *Client) Enter(ctx context.Context, address string, e exchange.Entry) error {
	_, err := call[none](ctx, c, address, pathEnter, e)
	return err
}

// Points calls [Telemetry.Points] on the host at address.
func (c *Client) Points(ctx context.Context, address string, q exchange.PointsQuery) ([]exchange.Point, error) {
	return call[[]exchange.Point](ctx, c, address, pathPoints, q)
}

// Tasks calls [Tasks.Progress] on the host at address.
func (c *Client) Tasks(ctx context.Context, address string) ([]exchange.TaskProgress, error) {
	return call[[]exchange.TaskProgress](ctx, c, address, pathTasks, none{})
}

// Fetch calls [Images.Fetch] on the host at address.
func (s shelf) Fetch(ctx context.Context, address, image string) error {
	_, err := call[none](ctx, s.c, address, pathFetch, fetchBody{image})
	return err
}

// Pulls calls [Images.Pulls] on the host at address.
func (s shelf) Pulls(ctx context.Context, address string) ([]exchange.ImagePull, error) {
	return call[[]exchange.ImagePull](ctx, s.c, address, pathPulls, none{})
}

// Candidates calls [Adoption.Here] on the host at address.
func (c *Client) Candidates(ctx context.Context, address string, named map[string]string) ([]state.Candidate, error) {
	return call[[]state.Candidate](ctx, c, address, pathCandidates, candidatesBody{named})
}

// Purge calls [Cache.Purge] on the host at address.
func (c *Client) Purge(ctx context.Context, address string, o exchange.PurgeOrder) (int, error) {
	return call[int](ctx, c, address, pathPurge, o)
}

// Ping checks that the daemon at address responds.
func (c *Client) Ping(ctx context.Context, address string) error {
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+address+pathPing, nil)
	if err != nil {
		return fmt.Errorf("ping %s: %w", address, err)
	}
	response, err := c.http.Do(r)
	if err != nil {
		return fmt.Errorf("ping %s: %w", address, err)
	}
	return response.Body.Close()
}

func (c *Client) post(ctx context.Context, address, path string, body any) (*http.Response, error) {
	return c.send(ctx, address, path, body, encodingJSON, encodingJSON)
}

// send posts a body in one encoding and requests the response in another.
func (c *Client) send(ctx context.Context, address, path string, body any, e, accept encoding) (*http.Response, error) {
	data, err := e.marshal(body)
	if err != nil {
		return nil, fmt.Errorf("call %s: %w", path, err)
	}
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+address+path, bytes.NewReader(data))
	if err != nil {
		return nil, fmt.Errorf("call %s: %w", path, err)
	}
	r.Header.Set("Content-Type", string(e))
	r.Header.Set("Accept", string(accept))
	response, err := c.http.Do(r)
	if err != nil {
		return nil, fmt.Errorf("call %s: %w", address, err)
	}
	return response, nil
}

func call[Out any](ctx context.Context, c *Client, address, path string, body any) (out Out, err error) {
	response, err := c.post(ctx, address, path, body)
	if err != nil {
		return out, err
	}
	return result[Out](address, response)
}

// result decodes and closes a response.
func result[Out any](address string, response *http.Response) (out Out, err error) {
	defer func() { err = errors.Join(err, response.Body.Close()) }()
	if response.StatusCode != http.StatusOK {
		return out, &exchange.RemoteError{Address: address, Message: "returned " + response.Status + "; it may run a different version"}
	}
	var body io.Reader = response.Body
	if response.Header.Get("Content-Encoding") == "gzip" {
		if body, err = gzip.NewReader(body); err != nil {
			return out, fmt.Errorf("read the response from %s: %w", address, err)
		}
	}
	var a answer[Out]
	if err := encodingOf(response.Header.Get("Content-Type")).decode(io.LimitReader(body, 4*maxBody), &a); err != nil {
		return out, fmt.Errorf("read the response from %s: %w", address, err)
	}
	switch {
	case a.NotLeader:
		return out, &exchange.NotLeaderError{Address: a.Leader}
	case a.Error != "":
		return out, &exchange.RemoteError{Address: address, Message: a.Error}
	}
	return a.Value, nil
}
