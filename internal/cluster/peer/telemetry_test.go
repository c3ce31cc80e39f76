package peer_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"reflect"
	"strings"
	"testing"
	"testing/synctest"
	"time"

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
func (m *measured) Recall(context.Context, time.Duration) (exchange.Memory, error) {
	return filled[exchange.Memory](), nil
}
func (m *measured) After(ctx context.Context, _ map[string]time.Time) (exchange.Memory, error) {
	return m.Recall(ctx, 0)
}

// current returns this version's handler.
func (m *measured) current() http.Handler {
	return peer.Handler(peer.Services{Leader: m, Telemetry: m, Frames: m}, nil, slog.New(slog.DiscardHandler))
}

// old returns a handler that behaves like the versions that read only JSON.
func (m *measured) old() http.Handler {
	mux := http.NewServeMux()
	handle := func(name string, call func(*http.Request) (any, error)) {
		mux.HandleFunc("POST /rpc/v1/"+name, func(w http.ResponseWriter, r *http.Request) {
			value, err := call(r)
			a := map[string]any{"value": value}
			if err != nil {
				a["error"] = err.Error()
			}
			w.Header().Set("Content-Type", "application/json")
			if err := json.NewEncoder(w).Encode(a); err != nil {
				panic(err)
			}
		})
	}
	handle("report", func(r *http.Request) (any, error) {
		m.report = exchange.Report{}
		return nil, json.NewDecoder(r.Body).Decode(&m.report)
	})
	handle("round", func(r *http.Request) (any, error) { return m.Round(r.Context()) })
	handle("recall", func(r *http.Request) (any, error) { return m.Recall(r.Context(), 0) })
	return mux
}

// link passes requests to a handler and records their encodings.
type link struct {
	to   http.Handler
	sent []string
}

func (l *link) RoundTrip(r *http.Request) (*http.Response, error) {
	l.sent = append(l.sent, strings.TrimPrefix(r.Header.Get("Content-Type"), "application/"))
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
	for version, handler := range map[string]http.Handler{"current": m.current(), "old": m.old()} {
		c := (&link{to: handler}).client()
		// Unknown traffic differs from no traffic.
		for _, r := range []exchange.Report{filled[exchange.Report](), {}, {Traffic: map[string]accesslog.Counts{}, InFlight: map[string]int{}}} {
			err := c.Report(t.Context(), "a", r)
			check(t, version+" report", err, r, m.report)
		}
		round, err := c.Round(t.Context(), "a")
		check(t, version+" round", err, m.round, round)
		memory, err := c.Recall(t.Context(), "a", time.Second)
		check(t, version+" recall", err, filled[exchange.Memory](), memory)
		if memory, err = c.Frames(t.Context(), "a", nil); version == "current" {
			check(t, "frames", err, filled[exchange.Memory](), memory)
		} else if _, ok := errors.AsType[*exchange.RemoteError](err); !ok {
			t.Errorf("frames of an old leader: %v", err)
		}
	}
}

func TestReportsFollowTheLeadersVersion(t *testing.T) {
	m, l := &measured{}, &link{}
	c := l.client()
	for n, step := range []struct {
		leader http.Handler
		want   string
	}{{m.current(), "cbor"}, {m.old(), "cbor json"}, {m.old(), "json"}, {m.current(), "json"}, {m.current(), "cbor"}} {
		l.to, l.sent, m.report = step.leader, nil, exchange.Report{}
		err := c.Report(t.Context(), "a", filled[exchange.Report]())
		check(t, fmt.Sprint("report ", n), err, filled[exchange.Report](), m.report)
		check(t, fmt.Sprint("encodings ", n), nil, step.want, strings.Join(l.sent, " "))
	}
}

// oldCall calls a handler as the versions do that read only JSON.
func oldCall[Out any](h http.Handler, name string, body any) (Out, error) {
	var a struct {
		Value Out
		Error string
	}
	data, err := json.Marshal(body)
	r, w := httptest.NewRequest(http.MethodPost, "/rpc/v1/"+name, strings.NewReader(string(data))), httptest.NewRecorder()
	r.Header.Set("Content-Type", "application/json")
	h.ServeHTTP(w, r)
	if err = errors.Join(err, json.NewDecoder(w.Body).Decode(&a)); a.Error != "" {
		err = errors.New(a.Error)
	}
	return a.Value, err
}

func TestOldHostsCanCallThisVersion(t *testing.T) {
	m := &measured{round: largeRound()}
	h := m.current()
	if _, err := (&link{to: h}).client().Round(t.Context(), "a"); err != nil {
		t.Fatal(err)
	}
	_, err := oldCall[struct{}](h, "report", filled[exchange.Report]())
	check(t, "report", err, filled[exchange.Report](), m.report)
	round, err := oldCall[exchange.Round](h, "round", struct{}{})
	check(t, "round", err, m.round, round)
	memory, err := oldCall[exchange.Memory](h, "recall", map[string]int{"span": 1})
	check(t, "recall", err, filled[exchange.Memory](), memory)
}

func TestFollowersShareOneRound(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := &measured{node: node{err: &exchange.NotLeaderError{Address: "b"}}}
		c := (&link{to: m.current()}).client()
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
