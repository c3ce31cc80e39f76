package probe

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"

	"github.com/supervisord/supervisord/internal/base/text"
)

const (
	// userAgent distinguishes health checks from visitors in an instance's log.
	userAgent = "supervisord/health"
	// maxBody limits how much of a response is read. Health pages are smaller.
	maxBody = 64 << 10
	// maxQuote is the number of bytes of a bad response's body that are read for an
	// error. It usually includes the title of an HTML page.
	maxQuote = 2 << 10
)

// newHTTPClient returns a client that does not reuse connections, because a
// check must show that the instance still accepts them. It uses no proxy and
// follows no redirects, because another server's response says nothing about
// this one.
func newHTTPClient(d *net.Dialer) *http.Client {
	return &http.Client{
		Transport: &http.Transport{
			DialContext:            d.DialContext,
			DisableKeepAlives:      true,
			DisableCompression:     true,
			MaxResponseHeaderBytes: maxBody,
		},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
}

func (p *Prober) askHTTP(ctx context.Context, c Check) (Result, error) {
	path := cmp.Or(c.Path, "/")
	method := cmp.Or(c.Request.Method, http.MethodGet)
	doing := method + " " + path
	if !strings.HasPrefix(path, "/") {
		return Result{}, fmt.Errorf("%s: the path must start with /", doing)
	}
	req, err := http.NewRequestWithContext(ctx, method, "http://"+c.Address+path, nil)
	if err != nil {
		return Result{}, fmt.Errorf("%s: %w", doing, err)
	}
	req.Host = c.Request.Host
	req.Header.Set("User-Agent", userAgent)
	for name, value := range c.Request.Headers {
		req.Header.Set(name, value)
	}
	res, err := p.http.Do(req)
	if err != nil {
		kind := kindOf(err)
		// Unwrap the client's error, which repeats the method and the address.
		if asked, ok := errors.AsType[*url.Error](err); ok {
			err = asked.Err
		}
		return Result{}, classify(ctx, doing, err, kind)
	}
	defer func() { _ = res.Body.Close() }()
	err = checkResponse(ctx, doing, res, c)
	if f, ok := errors.AsType[*failure](err); ok {
		f.status = res.StatusCode
	}
	return Result{Status: res.StatusCode, Location: res.Header.Get("Location")}, err
}

// checkResponse returns an error if a response does not pass a check.
func checkResponse(ctx context.Context, doing string, res *http.Response, c Check) error {
	pass := c.Pass.Status
	if pass == nil {
		pass = func(status int) bool { return status >= 200 && status <= 399 }
	}
	if !pass(res.StatusCode) {
		// Ignore read errors. The status is already bad.
		body, _ := io.ReadAll(io.LimitReader(res.Body, maxQuote))
		status := text.Line(res.Status)
		if mayRejectHost(res.StatusCode) {
			status += fmt.Sprintf(" for Host %q (x-ingress.health.host sets it)", cmp.Or(c.Request.Host, c.Address))
		}
		if len(body) == 0 {
			return badResponse("%s: %s", doing, status)
		}
		return badResponse("%s: %s: %s", doing, status, text.Quote(string(body)))
	}
	body, err := io.ReadAll(io.LimitReader(res.Body, maxBody))
	if err != nil {
		return classify(ctx, fmt.Sprintf("%s: %s: body", doing, text.Line(res.Status)), err, ErrBadAnswer)
	}
	if !bytes.Contains(body, []byte(c.Pass.Body)) {
		return badResponse("%s: %s: the body does not contain %q: %s", doing, text.Line(res.Status), c.Pass.Body, text.Quote(string(body)))
	}
	return nil
}

// mayRejectHost reports whether frameworks use a status for a Host that they do not allow: Django uses 400, Rails
// and Vite use 403, and Apache uses 421.
func mayRejectHost(status int) bool {
	return status == http.StatusBadRequest || status == http.StatusForbidden || status == http.StatusMisdirectedRequest
}

// kindOf distinguishes a failed connection from a bad response.
func kindOf(err error) error {
	var op *net.OpError
	if errors.As(err, &op) && op.Op == "dial" {
		return ErrRefused
	}
	return ErrBadAnswer
}
