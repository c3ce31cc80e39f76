package probe

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"

	"github.com/supervisord/supervisord/internal/base/text"
)

// overHTTP2 returns a transport for HTTP/2 without TLS on conn, as used by gRPC
// servers behind a load balancer. The caller must close conn, because the
// transport would keep it open after a canceled request.
func overHTTP2(conn net.Conn) http.RoundTripper {
	protocols := &http.Protocols{}
	protocols.SetUnencryptedHTTP2(true)
	return &http.Transport{
		DialContext: func(context.Context, string, string) (net.Conn, error) { return conn, nil },
		Protocols:   protocols, DisableKeepAlives: true, MaxResponseHeaderBytes: maxBody,
	}
}

// askGRPC calls grpc.health.v1.Health/Check. The messages are small enough to
// encode directly: field 1 is the service in the request and the status in the
// response, where 1 means SERVING. See
// https://github.com/grpc/grpc/blob/master/doc/health-checking.md and
// https://github.com/grpc/grpc/blob/master/doc/PROTOCOL-HTTP2.md.
func (p *Prober) askGRPC(ctx context.Context, c Check) error {
	doing := strings.TrimSpace("gRPC health check " + c.Service)
	var message []byte
	if c.Service != "" {
		message = binary.AppendUvarint([]byte{0x0a}, uint64(len(c.Service)))
		message = append(message, c.Service...)
	}
	frame := binary.BigEndian.AppendUint32([]byte{0}, uint32(len(message)))
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+c.Address+"/grpc.health.v1.Health/Check", bytes.NewReader(append(frame, message...)))
	if err != nil {
		return fmt.Errorf("%s: %w", doing, err)
	}
	req.Header.Set("Content-Type", "application/grpc")
	req.Header.Set("TE", "trailers")
	req.Header.Set("User-Agent", userAgent)
	conn, err := p.dial.DialContext(ctx, "tcp", c.Address)
	if err != nil {
		return classify(ctx, doing, err, ErrRefused)
	}
	defer func() { _ = conn.Close() }()
	res, err := overHTTP2(conn).RoundTrip(req)
	if err != nil {
		return classify(ctx, doing, err, ErrBadAnswer)
	}
	defer func() { _ = res.Body.Close() }()
	body, err := io.ReadAll(io.LimitReader(res.Body, maxBody))
	if err != nil {
		return classify(ctx, doing, err, ErrBadAnswer)
	}
	// A response without a message has its status in the headers.
	status := res.Trailer.Get("Grpc-Status")
	content := res.Trailer.Get("Grpc-Message")
	if status == "" {
		status, content = res.Header.Get("Grpc-Status"), res.Header.Get("Grpc-Message")
	}
	switch {
	case res.StatusCode != http.StatusOK || status == "":
		return badAnswer("%s: %s: not a gRPC server", doing, text.Line(res.Status))
	case status == "12":
		return badAnswer("%s: the server has no health service (grpc.health.v1.Health)", doing)
	case status != "0":
		return badAnswer("%s: status %s: %s", doing, text.Line(status), text.Quote(content))
	}
	return servingStatus(doing, body)
}

// servingStatus parses a HealthCheckResponse, whose field 1 is a varint.
func servingStatus(doing string, frame []byte) error {
	if len(frame) < 5 || frame[0] != 0 || binary.BigEndian.Uint32(frame[1:]) != uint32(len(frame)-5) {
		return badAnswer("%s: the response is not a gRPC message", doing)
	}
	names := []string{"UNKNOWN", "SERVING", "NOT_SERVING", "SERVICE_UNKNOWN"}
	status := uint64(0) // an absent field is 0
	if message := frame[5:]; len(message) > 0 {
		n, size := binary.Uvarint(message[1:])
		if message[0] != 0x08 || size <= 0 || n >= uint64(len(names)) {
			return badAnswer("%s: the response is not a health status", doing)
		}
		status = n
	}
	if status != 1 {
		return badAnswer("%s: %s", doing, names[status])
	}
	return nil
}
