package peer_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/supervisord/supervisord/autoscale"
	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/cluster/peer"
	"github.com/supervisord/supervisord/internal/cluster/session"
	"github.com/supervisord/supervisord/internal/decide/preflight"
	"github.com/supervisord/supervisord/internal/state"
)

// node is a fake host that echoes its requests.
type node struct {
	err     error
	entered exchange.Entry
	report  exchange.Report
}

func (n *node) Accept(_ context.Context, proposal []byte) (exchange.Receipt, error) {
	return exchange.Receipt{Index: 7, Refused: []string{"", string(proposal)}}, n.err
}
func (n *node) Report(_ context.Context, r exchange.Report) error { n.report = r; return n.err }
func (n *node) Recall(_ context.Context, span time.Duration) (exchange.Memory, error) {
	return exchange.Memory{Frames: map[string][]autoscale.Frame{"web": {{Counted: int(span / time.Second)}}}}, n.err
}
func (n *node) Round(context.Context) (exchange.Round, error) {
	return exchange.Round{Pending: map[string]string{"web": "no room"}}, n.err
}
func (n *node) Standing(context.Context) (exchange.Standing, error) {
	return exchange.Standing{LastIndex: 3, LastTerm: 2, Commit: 1, LastContact: time.Second}, n.err
}
func (n *node) Enter(_ context.Context, e exchange.Entry) error { n.entered = e; return n.err }
func (n *node) Points(_ context.Context, q exchange.PointsQuery) ([]exchange.Point, error) {
	return []exchange.Point{{At: q.From, CPU: .5}}, n.err
}
func (n *node) Progress() []exchange.TaskProgress {
	return []exchange.TaskProgress{{ID: "db.7", Dumped: 5}}
}
func (n *node) Fetch(_ context.Context, image string) error {
	if image != "acme/web:2" {
		return fmt.Errorf("no image %s", image)
	}
	return nil
}

func (n *node) Pulls() []exchange.ImagePull {
	return []exchange.ImagePull{{Host: "a", Image: "acme/web:2", Layers: []exchange.ImageLayer{{ID: "5f70", Phase: exchange.LayerDownloading, Done: 1, Size: 2}}}}
}

func (n *node) Save(_ context.Context, image string, to io.Writer) error {
	if image != "acme/web:2" {
		return fmt.Errorf("no image %s", image)
	}
	_, err := to.Write(make([]byte, 3<<20))
	return err
}

func (n *node) Logs(_ context.Context, q exchange.LogQuery, stdout, stderr io.Writer) error {
	_, err := io.WriteString(stdout, strings.Repeat("o", q.Tail))
	_, err2 := io.WriteString(stderr, "e")
	return errors.Join(err, err2, n.err)
}

// Session echoes its input until the input ends.
func (n *node) Session(_ context.Context, o session.Order, in <-chan session.Frame, out *session.Writer) (int, error) {
	for f := range in {
		switch f.Kind {
		case session.FrameInput:
			if err := out.Frame(session.Frame{Kind: session.FrameOutput, Data: f.Data}); err != nil {
				return 0, err
			}
		case session.FrameInputEnd:
			return len(o.Run.Argv), n.err
		}
	}
	return 0, errors.New("the caller is gone")
}

func (n *node) Preflight(_ context.Context, q preflight.Query) (preflight.Findings, error) {
	return preflight.Findings{Filled: q.Storage}, nil
}

func (n *node) Fingerprints(_ context.Context, names []string) (map[string]state.Fingerprint, error) {
	return map[string]state.Fingerprint{names[0]: state.FingerprintEmpty}, nil
}

func (n *node) server() *peer.Server {
	s := peer.NewServer(slog.New(slog.DiscardHandler))
	peer.Propose.Serve(s, func(ctx context.Context, proposal json.RawMessage) (exchange.Receipt, error) {
		return n.Accept(ctx, proposal)
	})
	peer.Standing.Serve(s, func(ctx context.Context, _ peer.None) (exchange.Standing, error) { return n.Standing(ctx) })
	peer.Recall.Serve(s, func(ctx context.Context, q peer.RecallQuery) (exchange.Memory, error) { return n.Recall(ctx, q.Span) })
	peer.Points.Serve(s, n.Points)
	peer.Tasks.Serve(s, func(context.Context, peer.None) ([]exchange.TaskProgress, error) { return n.Progress(), nil })
	peer.Fetch.Serve(s, func(ctx context.Context, q peer.ImageQuery) (peer.None, error) {
		return peer.None{}, n.Fetch(ctx, q.Image)
	})
	peer.Pulls.Serve(s, func(context.Context, peer.None) ([]exchange.ImagePull, error) { return n.Pulls(), nil })
	peer.Image.Serve(s, func(ctx context.Context, q peer.ImageQuery, to, _ io.Writer) error { return n.Save(ctx, q.Image, to) })
	peer.Candidates.Serve(s, n.Here)
	peer.Fingerprints.Serve(s, n.Fingerprints)
	peer.Preflight.Serve(s, n.Preflight)
	peer.Logs.Serve(s, n.Logs)
	s.ServeEntries(n.Enter)
	s.ServeReports(n.Report)
	s.ServeRounds(n.Round)
	s.ServeSessions(n.Session)
	return s
}

func fromMe(*http.Request) string { return "me" }

func serve(t *testing.T, n *node) (c *peer.Client, address string) {
	s := httptest.NewServer(n.server().Handler(fromMe))
	t.Cleanup(s.Close)
	return peer.NewClient(s.Client()), s.Listener.Addr().String()
}

func TestPeerCallsRoundTrip(t *testing.T) {
	n := &node{}
	c, at := serve(t, n)
	t.Run("HTTP", func(t *testing.T) { roundTrip(t, n, c, at) })
	linked := &node{}
	link := func(_ context.Context, _ string, serve func(*peer.Server) error) error { return serve(linked.server()) }
	t.Run("link", func(t *testing.T) { roundTrip(t, linked, peer.NewLinkedClient("me", link), "a") })
}

func roundTrip(t *testing.T, n *node, c *peer.Client, at string) {
	ctx := t.Context()
	if _, err := c.Key(ctx, at, "k"); err == nil {
		t.Error("a call that the host does not serve succeeds")
	}
	now := time.Now().UTC().Truncate(time.Second)

	receipt, err := c.Propose(ctx, at, []byte(`{"a":1}`))
	check(t, "propose", err, exchange.Receipt{Index: 7, Refused: []string{"", `{"a":1}`}}, receipt)
	report := exchange.Report{Host: "a", At: now, Samples: []autoscale.Sample{{Instance: "web-1.1", At: now, Use: autoscale.Use{autoscale.CPU: .5}}}}
	check(t, "report", c.Report(ctx, at, report), report, n.report)
	memory, err := c.Recall(ctx, at, 9*time.Second)
	check(t, "recall", err, 9, memory.Frames["web"][0].Counted)
	round, err := c.Round(ctx, at)
	check(t, "round", err, map[string]string{"web": "no room"}, round.Pending)
	standing, err := c.Standing(ctx, at)
	check(t, "standing", err, exchange.Standing{LastIndex: 3, LastTerm: 2, Commit: 1, LastContact: time.Second}, standing)
	check(t, "enter", c.Enter(ctx, at, exchange.Entry{Server: "me", Address: "x"}), exchange.Entry{Server: "me", Address: "x"}, n.entered)
	points, err := c.Points(ctx, at, exchange.PointsQuery{From: now})
	check(t, "points", err, []exchange.Point{{At: now, CPU: .5}}, points)
	prints, err := peer.Fingerprints.Call(ctx, c, at, []string{"conf.d"})
	check(t, "fingerprints", err, map[string]state.Fingerprint{"conf.d": state.FingerprintEmpty}, prints)
	storage := []state.Mount{{Type: "volume", Source: "shop_db"}}
	found, err := peer.Preflight.Call(ctx, c, at, preflight.Query{Storage: storage})
	check(t, "preflight", err, preflight.Findings{Filled: storage}, found)
	check(t, "ping", c.Ping(ctx, at), 0, 0)
}

func check[T any](t *testing.T, what string, err error, want, got T) {
	t.Helper()
	if diff := cmp.Diff(want, got); err != nil || diff != "" {
		t.Errorf("%s: %v (-want +got):\n%s", what, err, diff)
	}
}

func TestAServerEntersInItsOwnNameOnly(t *testing.T) {
	n := &node{}
	c, at := serve(t, n)
	if err := c.Enter(t.Context(), at, exchange.Entry{Server: "somebody else"}); err == nil || n.entered.Server != "" {
		t.Errorf("entered as %q: %v", n.entered.Server, err)
	}
}

func TestRemoteErrorNamesHost(t *testing.T) {
	n := &node{err: errors.New("the disk is full")}
	c, at := serve(t, n)
	_, err := c.Propose(t.Context(), at, []byte(`{}`))
	if e, ok := errors.AsType[*exchange.RemoteError](err); !ok || e.Address != at || e.Message != "the disk is full" {
		t.Errorf("got %v", err)
	}
	n.err = &exchange.NotLeaderError{Address: "10.0.0.2:7946"}
	_, err = c.Propose(t.Context(), at, []byte(`{}`))
	if e, ok := errors.AsType[*exchange.NotLeaderError](err); !ok || e.Address != "10.0.0.2:7946" || !errors.Is(err, exchange.ErrNotLeader) {
		t.Errorf("got %v", err)
	}
}

func TestALogComesWholeAndItsEndIsKnown(t *testing.T) {
	const size = 3 << 20
	n := &node{}
	c, at := serve(t, n)
	var out, errs bytes.Buffer
	if tasks, err := c.Tasks(t.Context(), at); err != nil || len(tasks) != 1 || tasks[0].Dumped != 5 {
		t.Errorf("tasks %v: %v", tasks, err)
	}
	if err := c.Fetch(t.Context(), at, "acme/web:2"); err != nil {
		t.Error(err)
	}
	if err := c.Fetch(t.Context(), at, "acme/web:3"); err == nil || !strings.Contains(err.Error(), "no image acme/web:3") {
		t.Errorf("an image that is nowhere: %v", err)
	}
	pulls, err := c.Pulls(t.Context(), at)
	check(t, "pulls", err, n.Pulls(), pulls)
	var archive bytes.Buffer
	if err := c.Image(t.Context(), at, "acme/web:2", &archive); err != nil || archive.Len() != 3<<20 {
		t.Errorf("%d bytes of an image: %v", archive.Len(), err)
	}
	if err := c.Image(t.Context(), at, "acme/web:3", io.Discard); err == nil || !strings.Contains(err.Error(), "no image acme/web:3") {
		t.Errorf("an image that is not there: %v", err)
	}
	if err := c.Logs(t.Context(), at, exchange.LogQuery{Tail: size}, &out, &errs); err != nil || out.Len() != size || errs.String() != "e" {
		t.Errorf("%d bytes and %q: %v", out.Len(), errs.String(), err)
	}
	n.err = errors.New("no such container")
	if err := c.Logs(t.Context(), at, exchange.LogQuery{}, io.Discard, io.Discard); err == nil || !strings.Contains(err.Error(), "no such container") {
		t.Errorf("got %v", err)
	}
}

func TestTruncatedLogIsAnError(t *testing.T) {
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = w.Write([]byte{1, 0, 0, 0, 3, 'a'})
	}))
	defer s.Close()
	err := peer.NewClient(s.Client()).Logs(t.Context(), s.Listener.Addr().String(), exchange.LogQuery{}, io.Discard, io.Discard)
	if !errors.Is(err, io.ErrUnexpectedEOF) {
		t.Errorf("got %v", err)
	}
}

func (n *node) Here(_ context.Context, q peer.CandidatesQuery) ([]state.Candidate, error) {
	return []state.Candidate{{Name: "shop_web_1", Service: q.Named["shop_web_1"]}}, n.err
}

func TestAdoptionCandidatesFromPeer(t *testing.T) {
	c, at := serve(t, &node{})
	got, err := c.Candidates(t.Context(), at, map[string]string{"shop_web_1": "web"})
	check(t, "candidates", err, []state.Candidate{{Name: "shop_web_1", Service: "web"}}, got)
}

func TestASessionWithAnInstanceOfAnotherHost(t *testing.T) {
	n := &node{}
	c, address := serve(t, n)
	talk := func() (string, int, error) {
		in := make(chan session.Frame, 3)
		in <- session.Frame{Kind: session.FrameInput, Data: []byte("select ")}
		in <- session.Frame{Kind: session.FrameInput, Data: []byte("1")}
		in <- session.Frame{Kind: session.FrameInputEnd}
		var out bytes.Buffer
		code, err := c.Session(t.Context(), address, session.Order{Instance: "db-1.4", Run: &session.Command{Argv: []string{"psql", "-q"}}}, in, session.NewWriter(&out, nil))
		var text string
		for out.Len() > 0 {
			f, err := session.ReadFrame(&out)
			if err != nil {
				t.Fatal(err)
			}
			text += string(f.Data)
		}
		return text, code, err
	}
	if text, code, err := talk(); text != "select 1" || code != 2 || err != nil {
		t.Errorf("%q, exit code %d, %v", text, code, err)
	}
	n.err = errors.New("no such user")
	if _, _, err := talk(); err == nil || err.Error() != "no such user" {
		t.Errorf("got %v", err)
	}
}

func TestAMoveCanSendItsLargestIndex(t *testing.T) {
	server := peer.NewServer(slog.New(slog.DiscardHandler))
	peer.Data.Serve(server, func(_ context.Context, o exchange.DataOrder, to, _ io.Writer) error {
		_, err := fmt.Fprint(to, len(o.Have))
		return err
	})
	s := httptest.NewServer(server.Handler(fromMe))
	defer s.Close()
	var got strings.Builder
	err := peer.NewClient(s.Client()).Data(t.Context(), s.Listener.Addr().String(), exchange.DataOrder{Have: make([]byte, exchange.MaxIndexSize)}, &got)
	if err != nil || got.String() != fmt.Sprint(exchange.MaxIndexSize) {
		t.Errorf("%q bytes arrived: %v", got.String(), err)
	}
}
