package probe

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"time"
)

// Kind is the protocol of a check.
type Kind string

// The kinds. MySQL also covers MariaDB, and Redis also covers Valkey.
const (
	HTTP     Kind = "http"
	TCP      Kind = "tcp"
	Postgres Kind = "postgres"
	MySQL    Kind = "mysql"
	Redis    Kind = "redis"
	// GRPC is gRPC's health checking protocol, without TLS.
	GRPC Kind = "grpc"
)

// DefaultTimeout is the timeout for a check that sets none.
const DefaultTimeout = 5 * time.Second

// Check describes one health check of one server.
type Check struct {
	Kind Kind
	// Address is host:port.
	Address string
	// Path is the path and optional query of an HTTP check. The default is "/".
	// Other kinds ignore it.
	Path string
	// Request holds the other parts of an HTTP request, and Pass defines the
	// passing responses.
	Request Request
	Pass    Pass
	// Service is the service name for a GRPC check, or "" for the server as a
	// whole.
	Service string
	// Script is the script that a FastCGI check runs.
	Script Script
	// Timeout is the timeout for the entire check, from connecting to the end
	// of the response. Zero means DefaultTimeout. An earlier context deadline
	// takes precedence.
	Timeout time.Duration
}

// Request holds what an HTTP check sends in addition to its path.
type Request struct {
	// Method defaults to GET.
	Method string
	// Host is the Host header. It defaults to the address.
	Host    string
	Headers map[string]string
}

// Pass defines the responses that pass an HTTP check.
type Pass struct {
	// Status reports whether a status code passes. If it is nil, 200 to 399
	// pass.
	Status func(int) bool
	// Body must occur in the first 64 KiB of the response body.
	Body string
}

// Result is the result of a successful check.
type Result struct {
	// Latency is the duration of the entire check.
	Latency time.Duration
	// Status is the status code of an HTTP check, and 0 for other kinds.
	Status int
	// Location is that header of the response.
	Location string
}

// Prober runs checks. It is safe for concurrent use.
type Prober struct {
	dial net.Dialer
	http *http.Client
}

// New returns a Prober. It holds no connections and need not be closed.
func New() *Prober {
	p := &Prober{}
	p.http = newHTTPClient(&p.dial)
	return p
}

// Check is like Probe but returns only the error.
func (p *Prober) Check(ctx context.Context, c Check) error {
	_, err := p.Probe(ctx, c)
	return err
}

// Probe runs one check. It returns a nil error if the server accepts
// connections and reports that it is healthy. Otherwise the error describes
// what happened and wraps ErrRefused, ErrTimeout or ErrBadAnswer. If ctx was
// canceled, the error wraps only the context's error, since nothing is known
// about the server.
func (p *Prober) Probe(ctx context.Context, c Check) (Result, error) {
	if c.Kind == FastCGI || c.Kind == UWSGI {
		return p.probeGateway(ctx, c)
	}
	timeout := c.Timeout
	if timeout <= 0 {
		timeout = DefaultTimeout
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	start := time.Now()
	var result Result
	var err error
	switch c.Kind {
	case HTTP:
		result, err = p.askHTTP(ctx, c)
	case GRPC:
		err = p.askGRPC(ctx, c)
	case TCP:
		err = p.converse(ctx, c, askTCP)
	case Postgres:
		err = p.converse(ctx, c, askPostgres)
	case MySQL:
		err = p.converse(ctx, c, askMySQL)
	case Redis:
		err = p.converse(ctx, c, askRedis)
	default:
		err = fmt.Errorf("check of %s: unknown kind %q: expected http, tcp, grpc, postgres, mysql or redis", c.Address, c.Kind)
	}
	if err != nil {
		return Result{}, err
	}
	result.Latency = time.Since(start)
	return result, nil
}

// converse connects, calls ask and closes the connection. Canceling ctx
// interrupts any I/O in ask.
func (p *Prober) converse(ctx context.Context, c Check, ask func(net.Conn) error) error {
	conn, err := p.dial.DialContext(ctx, "tcp", c.Address)
	if err != nil {
		return classify(ctx, fmt.Sprintf("%s %s", c.Kind, c.Address), err, ErrRefused)
	}
	// A check changes nothing, so a failed close loses nothing.
	defer func() { _ = conn.Close() }()
	stop := context.AfterFunc(ctx, func() { _ = conn.SetDeadline(time.Unix(1, 0)) })
	defer stop()
	err = ask(conn)
	if err == nil && errors.Is(ctx.Err(), context.Canceled) {
		// A TCP check treats silence as success, but this one was interrupted.
		err = ctx.Err()
	}
	if err != nil {
		return classify(ctx, fmt.Sprintf("%s %s", c.Kind, c.Address), err, ErrBadAnswer)
	}
	return nil
}
