package probe

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"io"
	"math"
	"net"
	"net/http"
	"strings"
	"time"
)

// Kinds that send an HTTP check's request as CGI variables.
const (
	FastCGI Kind = "fastcgi"
	UWSGI   Kind = "uwsgi"
)

// Script identifies the script of a FastCGI request.
type Script struct {
	// Root is the document root on the server, and Name is the script's path
	// below it, such as "/index.php".
	Root, Name string
	// PathInfo is the rest of the request's path after Name.
	PathInfo string
}

// probeGateway runs c as an HTTP check over another transport, so that both
// judge a response by the same rules.
func (p *Prober) probeGateway(ctx context.Context, c Check) (Result, error) {
	client := *p.http
	client.Transport = gateway{dial: &p.dial, kind: c.Kind, script: c.Script}
	c.Kind = HTTP
	return (&Prober{http: &client}).Probe(ctx, c)
}

// gateway is an http.RoundTripper for FastCGI and uwsgi requests without a body.
type gateway struct {
	dial   *net.Dialer
	kind   Kind
	script Script
}

// RoundTrip reads at most maxBody bytes of the response's body.
func (g gateway) RoundTrip(req *http.Request) (*http.Response, error) {
	conn, err := g.dial.DialContext(req.Context(), "tcp", req.URL.Host)
	if err != nil {
		return nil, err
	}
	// A check changes nothing, so a failed close loses nothing.
	defer func() { _ = conn.Close() }()
	stop := context.AfterFunc(req.Context(), func() { _ = conn.SetDeadline(time.Unix(1, 0)) })
	defer stop()
	var res *http.Response
	if g.kind == FastCGI {
		res, err = askFastCGI(conn, g.script, cgiVariables(req))
	} else {
		res, err = askUWSGI(conn, req)
	}
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return nil, badAnswer("closed the connection before the end of a response; check that the port speaks %s", g.kind)
	}
	return res, err
}

// variable is a CGI variable (RFC 3875).
type variable struct{ name, value string }

func cgiVariables(req *http.Request) []variable {
	host := cmp.Or(req.Host, req.URL.Host)
	name, _, err := net.SplitHostPort(host)
	if err != nil {
		name = host
	}
	all := []variable{
		{"REQUEST_METHOD", req.Method}, {"REQUEST_URI", req.URL.RequestURI()}, {"QUERY_STRING", req.URL.RawQuery},
		{"SERVER_PROTOCOL", "HTTP/1.1"}, {"SERVER_NAME", name}, {"HTTP_HOST", host}, {"REMOTE_ADDR", "127.0.0.1"},
	}
	if req.Header.Get("X-Forwarded-Proto") == "https" {
		all = append(all, variable{"REQUEST_SCHEME", "https"}, variable{"SERVER_PORT", "443"}, variable{"HTTPS", "on"})
	} else {
		all = append(all, variable{"REQUEST_SCHEME", "http"}, variable{"SERVER_PORT", "80"})
	}
	for header, values := range req.Header {
		all = append(all, variable{"HTTP_" + strings.ToUpper(strings.ReplaceAll(header, "-", "_")), strings.Join(values, ", ")})
	}
	return all
}

// errTooLarge is returned if the variables do not fit into one packet.
var errTooLarge = errors.New("the request's headers exceed 64 KiB")

// askUWSGI sends one uwsgi packet. The response is HTTP.
func askUWSGI(conn net.Conn, req *http.Request) (*http.Response, error) {
	packet := make([]byte, 4) // a modifier, the size and another modifier
	for _, v := range append(cgiVariables(req), variable{"PATH_INFO", req.URL.Path}) {
		for _, text := range []string{v.name, v.value} {
			packet = append(binary.LittleEndian.AppendUint16(packet, uint16(len(text))), text...)
		}
	}
	if len(packet)-4 > math.MaxUint16 {
		return nil, errTooLarge
	}
	binary.LittleEndian.PutUint16(packet[1:], uint16(len(packet)-4))
	if _, err := conn.Write(packet); err != nil {
		return nil, err
	}
	res, err := http.ReadResponse(bufio.NewReader(io.LimitReader(conn, 3*maxBody)), req)
	if err != nil {
		return nil, err
	}
	body, err := io.ReadAll(io.LimitReader(res.Body, maxBody))
	if err != nil {
		return nil, err
	}
	res.Body = io.NopCloser(bytes.NewReader(body))
	return res, nil
}
