package peer

import (
	"bytes"
	"compress/gzip"
	"context"
	"errors"
	"net/http"
	"sync"
	"time"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
)

// reportBody is a report whose traffic may be in Packed.
type reportBody struct {
	exchange.Report
	Packed []byte `json:"packed_traffic,omitempty"`
}

// Report sends this host's measurements to the leader at address.
func (c *Client) Report(ctx context.Context, address string, r exchange.Report) error {
	body := reportBody{Report: r}
	if len(r.Traffic) > 0 {
		body.Traffic, body.Packed = nil, packTraffic(r.Traffic)
	}
	_, err := report.Call(ctx, c, address, body)
	return err
}

// ServeReports makes s pass the other hosts' measurements to f.
func (s *Server) ServeReports(f func(context.Context, exchange.Report) error) {
	report.Serve(s, func(ctx context.Context, body reportBody) (_ None, err error) {
		if len(body.Packed) > 0 {
			if body.Traffic, err = unpackTraffic(body.Packed); err != nil {
				return None{}, err
			}
		}
		return None{}, f(ctx, body.Report)
	})
}

// ServeRounds makes s respond with the latest planning round, which it encodes once for all followers.
func (s *Server) ServeRounds(latest func(context.Context) (exchange.Round, error)) {
	var shared sharedRound
	var direct handler[None, exchange.Round] = func(ctx context.Context, _ None) (exchange.Round, error) { return latest(ctx) }
	s.add(string(round), direct, func(w http.ResponseWriter, r *http.Request) {
		body, zipped, err := shared.get(r.Context(), latest)
		if zipped {
			w.Header().Set("Content-Encoding", "gzip")
		}
		s.respond(w, r, encodingCBOR, body, err)
	})
}

// roundMaxAge is how long an encoded round is reused. Followers fetch the round
// simultaneously once per second, so it is normally built once for all of them.
const roundMaxAge = 500 * time.Millisecond

// compressFrom is the size in bytes from which a round is compressed.
const compressFrom = 64 << 10

// sharedRound caches the encoded response with the leader's round.
type sharedRound struct {
	mu     sync.Mutex
	body   []byte
	zipped bool
	built  time.Time
}

func (s *sharedRound) get(ctx context.Context, latest func(context.Context) (exchange.Round, error)) (body []byte, zipped bool, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if time.Since(s.built) < roundMaxAge {
		return s.body, s.zipped, nil
	}
	r, failed := latest(ctx)
	if body, err = encodingCBOR.marshal(answerOf(r, failed)); err != nil || failed != nil {
		return body, false, err
	}
	if zipped = len(body) >= compressFrom; zipped {
		if body, err = compress(body); err != nil {
			return nil, false, err
		}
	}
	s.body = body
	s.zipped = zipped
	s.built = time.Now()
	return body, zipped, nil
}

func compress(data []byte) ([]byte, error) {
	var out bytes.Buffer
	w, err := gzip.NewWriterLevel(&out, gzip.BestSpeed)
	if err != nil {
		return nil, err
	}
	_, err = w.Write(data)
	err = errors.Join(err, w.Close())
	return out.Bytes(), err
}
