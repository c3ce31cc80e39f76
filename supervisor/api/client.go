package api

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/supervisord/supervisord/internal/base/text"
	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/observe/series"
	"github.com/supervisord/supervisord/internal/state"
)

// Target specifies how to reach a daemon.
type Target struct {
	// Socket is the path of the daemon's unix socket. It is used if URL is
	// empty.
	Socket string
	// URL is "http://host:port" or "https://host:port". Token authorizes calls
	// that make changes.
	URL   string
	Token string
	// CA is the certificate file of the CA that issued the daemon's
	// certificate. If it is empty, the system roots are used.
	CA string
}

// Client is an API client for one daemon. It is safe for concurrent use. Its
// errors wrap ErrUnreachable or an *Error, unless the context is done or a
// response cannot be read.
type Client struct {
	base  *url.URL
	token string
	http  *http.Client
	where string
	// dialer is nil unless NewClientWithDialer created the client.
	dialer Dialer
	// project is empty for the main project.
	project string
	options state.ProjectOptions
	// flag names a query parameter that is true in every request, or is "".
	flag string
	// wait is the value of waitHeader, or "".
	wait string
}

const (
	dialWithin = 3 * time.Second
	// responseHeaderTimeout is the timeout for the response headers. It allows for a
	// commit, which times out after 5s.
	responseHeaderTimeout = 15 * time.Second
	// maxResponse limits the size of a response body.
	maxResponse = 64 << 20
	// writeBuffer holds a chunk of a streamed request with its framing, which then needs one write instead of three.
	writeBuffer = 64 << 10
)

// NewClient returns a client for t. It does not connect yet. Close releases the
// client's idle connections.
func NewClient(t Target) (*Client, error) {
	// A shell copies the byte order mark of a token file, which the daemon ignores, as it does a final line break.
	c := &Client{token: strings.TrimSpace(text.Decode(t.Token)), where: t.URL}
	if strings.ContainsAny(c.token, "\r\n") {
		return nil, errors.New("the API token has several lines: expected only the token")
	}
	dialer := &net.Dialer{Timeout: dialWithin}
	transport := &http.Transport{ResponseHeaderTimeout: responseHeaderTimeout, WriteBufferSize: writeBuffer, DialContext: dialer.DialContext}
	c.http = &http.Client{Transport: transport}
	if t.URL == "" {
		c.where = t.Socket
		c.base = &url.URL{Scheme: "http", Host: "localhost"}
		transport.DialContext = func(ctx context.Context, _, _ string) (net.Conn, error) {
			return dialer.DialContext(ctx, "unix", t.Socket)
		}
		return c, nil
	}
	base, err := url.Parse(t.URL)
	if err != nil || base.Host == "" || (base.Scheme != "http" && base.Scheme != "https") {
		return nil, fmt.Errorf("url %q: expected http://host:port, https://host:port or ssh://user@host", t.URL)
	}
	c.base = base
	if t.CA != "" {
		if transport.TLSClientConfig, err = tlsConfigForCA(t.CA); err != nil {
			return nil, err
		}
	}
	return c, nil
}

// tlsConfigForCA returns a TLS configuration that trusts only the CA in the given
// file.
func tlsConfigForCA(ca string) (*tls.Config, error) {
	text, err := text.ReadFile(ca)
	if err != nil {
		return nil, fmt.Errorf("CA certificate (--ca): %w", err)
	}
	pool := x509.NewCertPool()
	if !pool.AppendCertsFromPEM(text) {
		return nil, fmt.Errorf("CA certificate (--ca): %s contains no PEM certificate", ca)
	}
	return &tls.Config{MinVersion: tls.VersionTLS12, RootCAs: pool}, nil
}

// Redial makes the next request open a new connection, for which a dialer may select
// another host.
func (c *Client) Redial() { c.http.CloseIdleConnections() }

// Close releases idle connections.
func (c *Client) Close() {
	c.http.CloseIdleConnections()
	if c.dialer != nil {
		// The calls have returned their results, which a failed cleanup does not change.
		_ = c.dialer.Close()
	}
}

// Liveness queries whether the daemon's loop is making progress. A stalled loop
// is not an error.
func (c *Client) Liveness(ctx context.Context) (Liveness, error) {
	return c.get[Liveness](ctx, "health", nil)
}

// Monitoring returns the health of the host and its dependencies. An unhealthy
// result is not an error.
func (c *Client) Monitoring(ctx context.Context) (Monitoring, error) {
	return c.get[Monitoring](ctx, "admin/monitoring/health", nil)
}

// MonitoringHistory returns the health reports of the last hour.
func (c *Client) MonitoringHistory(ctx context.Context) (MonitoringHistory, error) {
	return c.get[MonitoringHistory](ctx, "admin/monitoring/health/history", nil)
}

// SystemMetrics returns the resource usage of the host and the instances.
func (c *Client) SystemMetrics(ctx context.Context) (SystemMetrics, error) {
	return c.get[SystemMetrics](ctx, "admin/monitoring/system/metrics", nil)
}

// Status returns an overview of the cluster.
func (c *Client) Status(ctx context.Context) (Status, error) {
	return c.get[Status](ctx, "v1/status", nil)
}

// Hosts returns the cluster's hosts.
func (c *Client) Hosts(ctx context.Context) (Hosts, error) {
	return c.get[Hosts](ctx, "v1/hosts", nil)
}

// Services returns all services.
func (c *Client) Services(ctx context.Context) (Services, error) {
	return c.get[Services](ctx, "v1/services", nil)
}

// Service returns the named service, or ErrNotFound.
func (c *Client) Service(ctx context.Context, name string) (ServiceDetail, error) {
	return c.get[ServiceDetail](ctx, "v1/services/"+url.PathEscape(name), nil)
}

// Instances returns all instances.
func (c *Client) Instances(ctx context.Context) (Instances, error) {
	return c.get[Instances](ctx, "v1/instances", nil)
}

// Instance returns the instance with the given name or ID, or ErrNotFound.
func (c *Client) Instance(ctx context.Context, name string) (Instance, error) {
	return c.get[Instance](ctx, "v1/instances/"+url.PathEscape(name), nil)
}

// InstanceHistory returns an instance's recorded resource usage between two
// times.
func (c *Client) InstanceHistory(ctx context.Context, name string, from, to time.Time) (InstanceHistory, error) {
	q := url.Values{"from": {from.Format(time.RFC3339Nano)}, "to": {to.Format(time.RFC3339Nano)}}
	return c.get[InstanceHistory](ctx, "v1/instances/"+url.PathEscape(name)+"/history", q)
}

// Decisions returns the reason for each service's instance count.
func (c *Client) Decisions(ctx context.Context) (Decisions, error) {
	return c.get[Decisions](ctx, "v1/decisions", nil)
}

// Decision returns the reason for one service's instance count, or ErrNotFound.
func (c *Client) Decision(ctx context.Context, service string) (Explanation, error) {
	return c.get[Explanation](ctx, "v1/decisions/"+url.PathEscape(service), nil)
}

// LatestEvents returns the most recent events, up to limit.
func (c *Client) LatestEvents(ctx context.Context, limit int) (Events, error) {
	return c.get[Events](ctx, "v1/events", url.Values{"limit": {strconv.Itoa(limit)}})
}

// EventsAfter returns the first events after a sequence number, up to limit.
func (c *Client) EventsAfter(ctx context.Context, after uint64, limit int) (Events, error) {
	return c.get[Events](ctx, "v1/events", url.Values{"after": {strconv.FormatUint(after, 10)}, "limit": {strconv.Itoa(limit)}})
}

// Scale sets a service's instance count manually. A nil count resumes
// autoscaling. Scale fails with ErrNotFound, ErrRefused, ErrForbidden or
// ErrUnavailable.
func (c *Client) Scale(ctx context.Context, service string, count *int) (Service, error) {
	return c.send[Service](ctx, http.MethodPost, "v1/services/"+url.PathEscape(service)+"/scale", Scale{Count: count})
}

// RunJob starts an additional run of a job.
func RunJob(ctx context.Context, c *Client, service string, order JobOrder) (JobBegun, error) {
	return c.send[JobBegun](ctx, http.MethodPost, "v1/services/"+url.PathEscape(service)+"/run", order)
}

func (c *Client) request(ctx context.Context, method, path string, q url.Values, body io.Reader) (*http.Request, error) {
	query := c.projectQuery()
	maps.Copy(query, q)
	// The path is already escaped. Joining it as plain text would escape it
	// twice.
	at := c.base.JoinPath(path)
	at.RawQuery = query.Encode()
	r, err := http.NewRequestWithContext(ctx, method, at.String(), body)
	if err != nil {
		return nil, fmt.Errorf("request %s: %w", path, err)
	}
	if c.token != "" {
		r.Header.Set("Authorization", "Bearer "+c.token)
	}
	if c.wait != "" {
		r.Header.Set(exchange.WaitHeader, c.wait)
	}
	return r, nil
}

// get sends a GET request and decodes the response.
func (c *Client) get[T any](ctx context.Context, path string, q url.Values) (T, error) {
	r, err := c.request(ctx, http.MethodGet, path, q, nil)
	if err != nil {
		var zero T
		return zero, err
	}
	return c.roundTrip[T](r)
}

func (c *Client) roundTrip[T any](r *http.Request) (answer T, err error) {
	response, err := c.do(r)
	if err != nil {
		return answer, err
	}
	defer func() { err = errors.Join(err, response.Body.Close()) }()
	decoder := json.NewDecoder(io.LimitReader(response.Body, maxResponse))
	if err := decoder.Decode(&answer); errors.Is(err, io.ErrUnexpectedEOF) && response.ContentLength <= maxResponse {
		// The connection broke during the response.
		return answer, c.unreachable(r.Context(), err)
	} else if err != nil {
		return answer, fmt.Errorf("read the response to %s: %w", r.URL.Path, err)
	}
	return answer, nil
}

// do sends a request and converts error responses to errors. The health
// endpoints send the same body with 503 as with 200, so a response counts as an
// error only if its body contains one.
func (c *Client) do(r *http.Request) (*http.Response, error) {
	response, err := c.http.Do(r)
	if err != nil {
		return nil, c.unreachable(r.Context(), err)
	}
	if response.StatusCode < http.StatusBadRequest {
		return response, nil
	}
	data, err := io.ReadAll(io.LimitReader(response.Body, maxResponse))
	if err := errors.Join(err, response.Body.Close()); err != nil {
		return nil, fmt.Errorf("read the response to %s: %w", r.URL.Path, err)
	}
	e := Error{Status: response.StatusCode}
	if json.Unmarshal(data, &e) != nil {
		return nil, fmt.Errorf("%s responded with %s, which is not a supervisord response", c.where, response.Status)
	}
	if e.Message != "" {
		return nil, &e
	}
	response.Body = io.NopCloser(bytes.NewReader(data))
	return response, nil
}

// unreachable returns the error for a request that got no response, with advice
// on fixing it.
func (c *Client) unreachable(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	if e, ok := errors.AsType[*url.Error](err); ok {
		err = e.Err
	}
	if _, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
		err = fmt.Errorf("%w; specify the CA certificate with --ca", err)
	}
	return &UnreachableError{Where: c.where, Err: err}
}

// UnreachableError wraps ErrUnreachable and the underlying cause.
type UnreachableError struct {
	// Where is the socket path or the URL.
	Where string
	Err   error
}

func (e *UnreachableError) Error() string {
	return fmt.Sprintf("%v at %s: %v", ErrUnreachable, e.Where, e.Err)
}

func (e *UnreachableError) Unwrap() []error { return []error{ErrUnreachable, e.Err} }

// Hint suggests how to fix the error.
func (e *UnreachableError) Hint() string {
	if cause, ok := errors.AsType[interface {
		error
		Hint() string
	}](e.Err); ok {
		return cause.Hint()
	}
	if errors.Is(e.Err, fs.ErrPermission) {
		return "the socket is owned by root: try sudo"
	}
	return "check that it is running with systemctl status supervisord, or specify its address with --socket or --url"
}

// Series returns recorded metrics. See package series for the query parameters.
func Series(ctx context.Context, c *Client, query url.Values) (series.Answer, error) {
	return c.get[series.Answer](ctx, "v1/series", query)
}

// DecidedAt returns the scaling decision for a service at a given time, and
// what would have changed that decision.
func DecidedAt(ctx context.Context, c *Client, service string, at time.Time) (series.Past, error) {
	return c.get[series.Past](ctx, "v1/decisions/"+url.PathEscape(service)+"/at", url.Values{"time": {at.UTC().Format(time.RFC3339Nano)}})
}

// Replay reruns the recorded scaling decisions between two times.
func Replay(ctx context.Context, c *Client, service string, from, to time.Time) (exchange.Replayed, error) {
	q := url.Values{"from": {from.UTC().Format(time.RFC3339Nano)}, "to": {to.UTC().Format(time.RFC3339Nano)}}
	return c.get[exchange.Replayed](ctx, "v1/decisions/"+url.PathEscape(service)+"/replay", q)
}
