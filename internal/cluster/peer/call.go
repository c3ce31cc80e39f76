package peer

import (
	"bytes"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
)

// Call is the name of a call whose argument and result are JSON.
type Call[In, Out any] string

// Call calls the host at address.
func (k Call[In, Out]) Call(ctx context.Context, c *Client, address string, in In) (Out, error) {
	return c.call[In, Out](ctx, address, string(k), encodingJSON, in)
}

// Serve makes s respond to the call with f, which must be safe for concurrent use.
func (k Call[In, Out]) Serve(s *Server, f func(context.Context, In) (Out, error)) {
	s.serve(string(k), f)
}

// Bulk is like Call, for measurements. They are CBOR, because decoding their JSON would take most of the leader's time.
type Bulk[In, Out any] string

// Call calls the host at address.
func (k Bulk[In, Out]) Call(ctx context.Context, c *Client, address string, in In) (Out, error) {
	return c.call[In, Out](ctx, address, string(k), encodingCBOR, in)
}

// Serve is like [Call.Serve].
func (k Bulk[In, Out]) Serve(s *Server, f func(context.Context, In) (Out, error)) {
	s.serve(string(k), f)
}

// handler is the function behind a Call or a Bulk.
type handler[In, Out any] func(context.Context, In) (Out, error)

// maxBody limits the size of a request. The largest is a report with ten
// thousand samples.
const maxBody = 16 << 20

// answer is the body of every non-streaming response.
type answer[T any] struct {
	Value T `json:"value,omitzero"`
	// Error is set if the call failed. NotLeader means that the call must go to
	// the host at Leader.
	Error     string `json:"error,omitempty"`
	NotLeader bool   `json:"not_leader,omitempty"`
	Leader    string `json:"leader,omitempty"`
}

// answerOf returns the response for the result of a call.
func answerOf[T any](value T, err error) answer[T] {
	a := answer[T]{Value: value}
	if err != nil {
		a.Error = err.Error()
		if e, ok := errors.AsType[*exchange.NotLeaderError](err); ok {
			a.NotLeader = true
			a.Leader = e.Address
		}
	}
	return a
}

func (s *Server) serve[In, Out any](name string, f handler[In, Out]) {
	s.add(name, f, func(w http.ResponseWriter, r *http.Request) {
		var in In
		var out Out
		err := encodingOf(r.Header.Get("Content-Type")).decode(http.MaxBytesReader(w, r.Body, maxBody), &in)
		if err == nil {
			out, err = f(r.Context(), in)
		}
		e := encodingOf(r.Header.Get("Accept"))
		body, err := e.marshal(answerOf(out, err))
		s.respond(w, r, e, body, err)
	})
}

// respond sends an encoded answer, or the error that prevented its encoding.
func (s *Server) respond(w http.ResponseWriter, r *http.Request, e encoding, body []byte, err error) {
	if err != nil {
		body, err = e.marshal(answerOf(None{}, fmt.Errorf("encode the response: %w", err)))
	}
	if err == nil {
		w.Header().Set("Content-Type", string(e))
		_, err = w.Write(body)
	}
	if err != nil && !errors.Is(err, context.Canceled) {
		s.log.DebugContext(r.Context(), "cannot send response", "path", r.URL.Path, "err", err)
	}
}

func (c *Client) call[In, Out any](ctx context.Context, address, name string, e encoding, in In) (out Out, err error) {
	if c.link != nil {
		var result Out
		err := c.deliver(ctx, address, name, func(ctx context.Context, f handler[In, Out]) (err error) {
			result, err = f(ctx, in)
			return err
		})
		if err != nil {
			return out, err
		}
		return result, nil
	}
	response, err := c.post(ctx, address, name, e, in)
	if err != nil {
		return out, err
	}
	return result[Out](address, response)
}

func (c *Client) post[In any](ctx context.Context, address, name string, e encoding, in In) (*http.Response, error) {
	if address == "" {
		return nil, fmt.Errorf("call %s: the host is not in the cluster, or has no cluster address", name)
	}
	data, err := e.marshal(in)
	if err != nil {
		return nil, fmt.Errorf("call %s: %w", name, err)
	}
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+address+prefix+name, bytes.NewReader(data))
	if err != nil {
		return nil, fmt.Errorf("call %s: %w", name, err)
	}
	r.Header.Set("Content-Type", string(e))
	r.Header.Set("Accept", string(e))
	response, err := c.http.Do(r)
	if err != nil {
		return nil, fmt.Errorf("call %s: %w", address, err)
	}
	return response, nil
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
