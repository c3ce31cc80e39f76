package peer_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"reflect"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/supervisord/supervisord/autoscale"
	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/cluster/peer"
	"github.com/supervisord/supervisord/lbconfig/accesslog"
)

// filled returns a T in which every field that JSON would carry has a distinct
// value, so that a new field cannot be lost unnoticed.
func filled[T any]() (value T) {
	n := int64(0)
	var fill func(v reflect.Value)
	fill = func(v reflect.Value) {
		n++
		switch kind := v.Kind(); {
		case v.Type() == reflect.TypeFor[time.Time]():
			v.Set(reflect.ValueOf(time.Unix(1e9+n, n).UTC()))
		case v.CanInt():
			v.SetInt(n)
		case v.CanUint():
			v.SetUint(uint64(n * n))
		case v.CanFloat():
			v.SetFloat(float64(n) / 7)
		case kind == reflect.Bool:
			v.SetBool(true)
		case kind == reflect.String:
			v.SetString(fmt.Sprint("text", n))
		case kind == reflect.Pointer:
			// A pointer to zero differs from nil.
			v.Set(reflect.New(v.Type().Elem()))
			if v.Elem().Kind() == reflect.Struct {
				fill(v.Elem())
			}
		case kind == reflect.Map:
			key, elem := reflect.New(v.Type().Key()).Elem(), reflect.New(v.Type().Elem()).Elem()
			fill(key)
			fill(elem)
			v.Set(reflect.MakeMap(v.Type()))
			v.SetMapIndex(key, elem)
		case kind == reflect.Struct:
			for f, field := range v.Fields() {
				if f.IsExported() && f.Tag.Get("json") != "-" {
					fill(field)
				}
			}
		default:
			if kind == reflect.Slice {
				v.Set(reflect.MakeSlice(v.Type(), 2, 2))
			}
			for i := range v.Len() {
				fill(v.Index(i))
			}
		}
	}
	fill(reflect.ValueOf(&value).Elem())
	return value
}

// measured is a leader with fixed measurements.
type measured struct {
	node
	round  exchange.Round
	rounds int
}

func (m *measured) Round(context.Context) (exchange.Round, error) { m.rounds++; return m.round, m.err }

func (m *measured) handler() http.Handler {
	s := peer.NewServer(slog.New(slog.DiscardHandler))
	s.ServeReports(m.Report)
	s.ServeRounds(m.Round)
	peer.Recall.Serve(s, func(context.Context, peer.RecallQuery) (exchange.Memory, error) {
		return filled[exchange.Memory](), nil
	})
	peer.Frames.Serve(s, func(_ context.Context, q peer.FramesQuery) (exchange.Memory, error) {
		if !cmp.Equal(q, filled[peer.FramesQuery]()) {
			return exchange.Memory{}, fmt.Errorf("the query has changed to %v", q)
		}
		return filled[exchange.Memory](), nil
	})
	return s.Handler(fromMe)
}

// link passes requests to a handler.
type link struct{ to http.Handler }

func (l *link) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	l.to.ServeHTTP(w, r)
	return w.Result(), nil
}

func (l *link) client() *peer.Client { return peer.NewClient(&http.Client{Transport: l}) }

// largeRound returns a round that is large enough to be compressed.
func largeRound() exchange.Round {
	r := filled[exchange.Round]()
	for n := range 500 {
		r.Samples[fmt.Sprint("web-", n)] = filled[autoscale.Sample]()
	}
	return r
}

func TestMeasurementsArriveUnchanged(t *testing.T) {
	m := &measured{round: largeRound()}
	c := (&link{to: m.handler()}).client()
	// Unknown traffic differs from no traffic.
	for _, r := range []exchange.Report{filled[exchange.Report](), {}, {Traffic: map[string]accesslog.Counts{}, InFlight: map[string]int{}}} {
		err := c.Report(t.Context(), "a", r)
		check(t, "report", err, r, m.report)
	}
	round, err := c.Round(t.Context(), "a")
	check(t, "round", err, m.round, round)
	memory, err := c.Recall(t.Context(), "a", time.Second)
	check(t, "recall", err, filled[exchange.Memory](), memory)
	memory, err = c.Frames(t.Context(), "a", filled[peer.FramesQuery]().Newest)
	check(t, "frames", err, filled[exchange.Memory](), memory)
}

func TestFollowersShareOneRound(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := &measured{err: &exchange.NotLeaderError{Address: "b"}}
		c := (&link{to: m.handler()}).client()
		if _, err := c.Round(t.Context(), "a"); !errors.Is(err, exchange.ErrNotLeader) {
			t.Fatalf("got %v", err)
		}
		m.err, m.rounds = nil, 0
		for second := 1; second <= 2; second++ {
			m.round.At = time.Now()
			for range 10 {
				round, err := c.Round(t.Context(), "a")
				check(t, "round", err, m.round, round)
			}
			check(t, "rounds built", nil, second, m.rounds)
			time.Sleep(time.Second)
		}
	})
}
