package peer

import (
	"bytes"
	"compress/gzip"
	"context"
	"errors"
	"log/slog"
	"net/http"
	"sync"
	"time"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
)

type recallBody struct {
	Span time.Duration `json:"span"`
}

type framesBody struct {
	Newest map[string]time.Time `json:"newest"`
}

// reportBody is a report. In CBOR, Packed replaces its traffic.
type reportBody struct {
	exchange.Report
	Packed []byte `json:"packed_traffic,omitempty"`
}

// Report calls [Leader.Report] on the host at address. If the host reads only
// JSON, the report is sent again, and later reports are sent as JSON until the
// host responds in CBOR.
func (c *Client) Report(ctx context.Context, address string, r exchange.Report) error {
	e := encodingCBOR
	body := reportBody{Report: r}
	if old := c.jsonLeader.Load(); old != nil && *old == address {
		e = encodingJSON
	} else if len(r.Traffic) > 0 {
		body.Traffic, body.Packed = nil, packTraffic(r.Traffic)
	}
	response, err := c.send(ctx, address, pathReport, body, e, encodingCBOR)
	if err != nil {
		return err
	}
	_, err = result[none](address, response)
	if encodingOf(response.Header.Get("Content-Type")) == encodingCBOR {
		c.jsonLeader.Store(nil)
		return err
	}
	c.jsonLeader.Store(&address)
	if e == encodingCBOR {
		_, err = call[none](ctx, c, address, pathReport, r)
	}
	return err
}

// Recall calls [Telemetry.Recall] on the host at address.
func (c *Client) Recall(ctx context.Context, address string, span time.Duration) (exchange.Memory, error) {
	return callLarge[exchange.Memory](ctx, c, address, pathRecall, recallBody{span})
}

// Frames calls [Frames.After] on the host at address.
func (c *Client) Frames(ctx context.Context, address string, newest map[string]time.Time) (exchange.Memory, error) {
	return callLarge[exchange.Memory](ctx, c, address, pathFrames, framesBody{newest})
}

// Round calls [Leader.Round] on the host at address.
func (c *Client) Round(ctx context.Context, address string) (exchange.Round, error) {
	return callLarge[exchange.Round](ctx, c, address, pathRound, none{})
}

// callLarge is like call, but requests the response in CBOR.
func callLarge[Out any](ctx context.Context, c *Client, address, path string, body any) (out Out, err error) {
	response, err := c.send(ctx, address, path, body, encodingJSON, encodingCBOR)
	if err != nil {
		return out, err
	}
	return result[Out](address, response)
}

// serveTelemetry registers the calls that carry measurements.
func serveTelemetry(mux *http.ServeMux, log *slog.Logger, s Services) {
	serve(mux, log, pathReport, func(r *http.Request, body reportBody) (_ none, err error) {
		if len(body.Packed) > 0 {
			if body.Traffic, err = unpackTraffic(body.Packed); err != nil {
				return none{}, err
			}
		}
		return none{}, s.Leader.Report(r.Context(), body.Report)
	})
	serve(mux, log, pathRecall, func(r *http.Request, body recallBody) (exchange.Memory, error) {
		return s.Telemetry.Recall(r.Context(), body.Span)
	})
	serve(mux, log, pathFrames, func(r *http.Request, body framesBody) (exchange.Memory, error) {
		if s.Frames == nil {
			return exchange.Memory{}, errors.New("this host does not serve frames")
		}
		return s.Frames.After(r.Context(), body.Newest)
	})
	rounds := map[encoding]*sharedRound{encodingJSON: {}, encodingCBOR: {}}
	mux.HandleFunc("POST "+pathRound, func(w http.ResponseWriter, r *http.Request) {
		e := encodingOf(r.Header.Get("Accept"))
		body, zipped, err := rounds[e].get(r.Context(), s.Leader, e)
		if zipped {
			w.Header().Set("Content-Encoding", "gzip")
		}
		respond(w, r, log, e, body, err)
	})
}

// roundMaxAge is how long an encoded round is reused. Followers fetch the round
// simultaneously once per second, so it is normally built once for all of them.
const roundMaxAge = 500 * time.Millisecond

// compressFrom is the size in bytes from which a round is compressed for the
// hosts that request CBOR. Older hosts would not decompress it.
const compressFrom = 64 << 10

// sharedRound caches the encoded response with the leader's round.
type sharedRound struct {
	mu     sync.Mutex
	body   []byte
	zipped bool
	built  time.Time
}

func (s *sharedRound) get(ctx context.Context, l Leader, e encoding) (body []byte, zipped bool, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if time.Since(s.built) < roundMaxAge {
		return s.body, s.zipped, nil
	}
	round, failed := l.Round(ctx)
	if body, err = e.marshal(answerOf(round, failed)); err != nil || failed != nil {
		return body, false, err
	}
	if zipped = e == encodingCBOR && len(body) >= compressFrom; zipped {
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
