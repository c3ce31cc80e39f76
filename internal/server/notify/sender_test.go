package notify

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/base/wait"
	"github.com/supervisord/supervisord/internal/decide/problems"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

// replicated is a fake cluster shared by several hosts, running in real time.
type replicated struct {
	mu      sync.Mutex
	c       state.Cluster
	changed chan struct{}
}

func (r *replicated) Current() (state.Cluster, <-chan struct{}) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.c, r.changed
}

func (r *replicated) Now() time.Time { return time.Now() }

func (r *replicated) Propose(_ context.Context, cmds ...state.Command) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	next, errs := state.Apply(r.c, r.c.Index+1, state.Proposal{At: time.Now(), Commands: cmds})
	r.c = next
	close(r.changed)
	r.changed = make(chan struct{})
	return state.Refused(errs)
}

// sink is a receiver that records its requests.
type sink struct {
	*httptest.Server
	mu     sync.Mutex
	got    []string
	header []http.Header
	// status is the response status. entered is signaled when a request
	// arrives, and the response waits for goOn. Both channels may be nil.
	status  int
	entered chan struct{}
	goOn    chan struct{}
}

func newSink(t *testing.T) *sink {
	s := &sink{status: http.StatusOK}
	s.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		s.mu.Lock()
		status, entered, goOn := s.status, s.entered, s.goOn
		s.mu.Unlock()
		if entered != nil {
			entered <- struct{}{}
			<-goOn
		}
		s.mu.Lock()
		defer s.mu.Unlock()
		if status == http.StatusOK {
			s.got, s.header = append(s.got, string(body)), append(s.header, r.Header)
		}
		w.WriteHeader(status)
		_, _ = io.WriteString(w, "the token is "+strings.TrimPrefix(r.URL.Path, "/"))
	}))
	t.Cleanup(s.Close)
	return s
}

func (s *sink) bodies() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.got)
}

func (s *sink) answer(status int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.status = status
}

func secretFile(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(path, []byte(text+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func eventually(t *testing.T, what string, is func() bool) {
	t.Helper()
	wait.Until(t, what, wait.True(is))
}

// leads runs a sender as the leader until the returned function is called.
func leads(t *testing.T, s *Sender) (end func()) {
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- s.Lead(ctx) }()
	end = sync.OnceFunc(func() {
		cancel()
		if err := wait.Receive(t, "the sender stops", done); !errors.Is(err, context.Canceled) {
			t.Errorf("ended with %v", err)
		}
	})
	t.Cleanup(end)
	return end
}

func host(name string, c Cluster) *Sender {
	return NewSender(Options{Host: name, Cluster: c, Alive: func() error { return nil }, Problems: func() []problems.Problem { return nil }, Log: slog.New(slog.DiscardHandler)})
}

func shared(t *testing.T, r state.Receiver) *replicated {
	return &replicated{c: notifying(t, r).Cluster, changed: make(chan struct{})}
}

func down() state.RaiseAlert {
	return state.RaiseAlert{Alert: state.Alert{Key: "service_down", Subject: "service web", Severity: state.SeverityError, Since: time.Now(), Summary: "web is down", Hint: "supervisord logs web"}}
}

func kindsOf(t *testing.T, bodies []string) (kinds []string) {
	t.Helper()
	for _, body := range bodies {
		var m struct{ Events []state.Event }
		if err := json.Unmarshal([]byte(body), &m); err != nil {
			t.Fatalf("%s: %v", body, err)
		}
		for _, e := range m.Events {
			kinds = append(kinds, string(e.Kind))
		}
	}
	return kinds
}

// TestInFlightNotificationSurvivesLeaderChange changes the leader while a
// receiver is slow to respond.
func TestInFlightNotificationSurvivesLeaderChange(t *testing.T) {
	testenv.CI(t)
	to := newSink(t)
	to.entered, to.goOn = make(chan struct{}), make(chan struct{})
	c := shared(t, state.Receiver{Type: state.ReceiverWebhook, URL: to.URL})
	a, b := host("a", c), host("b", c)
	endOfA := leads(t, a)
	if err := c.Propose(t.Context(), down()); err != nil {
		t.Fatal(err)
	}
	wait.Receive(t, "a delivery starts", to.entered)
	leads(t, b)
	go endOfA()
	time.Sleep(500 * time.Millisecond) // b tries to send and must wait
	to.mu.Lock()
	to.entered = nil
	to.mu.Unlock()
	close(to.goOn)
	if err := c.Propose(t.Context(), state.ClearAlert{Key: "service_down", Subject: "service web"}); err != nil {
		t.Fatal(err)
	}
	eventually(t, "the end of the problem is told", func() bool { return len(to.bodies()) > 1 })
	if got := kindsOf(t, to.bodies()); !slices.Equal(got, []string{"problem_raised", "problem_cleared"}) {
		t.Errorf("told %q", got)
	}
}

func TestFailingReceiverIsRetriedAndSecretRedacted(t *testing.T) {
	testenv.CI(t)
	to := newSink(t)
	to.answer(http.StatusForbidden)
	c := shared(t, state.Receiver{Type: state.ReceiverSlack, URLFile: secretFile(t, to.URL+"/T0-secret")})
	s := host("a", c)
	leads(t, s)
	if err := c.Propose(t.Context(), down()); err != nil {
		t.Fatal(err)
	}
	failing := func() string { return s.Receivers()[0].Error }
	eventually(t, "the failure is known", func() bool { return len(s.Receivers()) > 0 && failing() != "" })
	if why := failing(); !strings.Contains(why, "403 Forbidden") || strings.Contains(why, to.URL) {
		t.Errorf("it says %q", why)
	}
	to.answer(http.StatusOK)
	eventually(t, "it is sent", func() bool { return len(to.bodies()) == 1 && failing() == "" })
	if !strings.Contains(to.bodies()[0], "web is down") {
		t.Errorf("sent %s", to.bodies()[0])
	}
}

// TestAlertmanagerRefreshHasCurrentCause changes the cause after
// the first message.
func TestAlertmanagerRefreshHasCurrentCause(t *testing.T) {
	to := newSink(t)
	c := shared(t, state.Receiver{Type: state.ReceiverAlertmanager, URL: to.URL})
	s := host("a", c)
	end := leads(t, s)
	if err := c.Propose(t.Context(), down()); err != nil {
		t.Fatal(err)
	}
	eventually(t, "it is sent", func() bool {
		now, _ := c.Current()
		d, _ := now.Deliveries.Get("ops")
		return len(to.bodies()) > 0 && d.Has(now.LastEvent)
	})
	end()
	s.Problems = func() []problems.Problem {
		return []problems.Problem{{Key: problems.ServiceDown, Subject: "service web", Summary: "web is down: its image is gone"}}
	}
	if err := s.refresh(t.Context(), "ops"); err != nil {
		t.Fatal(err)
	}
	if all := to.bodies(); !strings.Contains(all[len(all)-1], "its image is gone") {
		t.Errorf("told %q", all)
	}
}

func TestSecretFilePermissions(t *testing.T) {
	c := shared(t, state.Receiver{Type: state.ReceiverSlack, URLFile: secretFile(t, "http://127.0.0.1:1/x")})
	file := c.c.Spec.Notify.Receivers["ops"].URLFile
	for name, tc := range map[string]struct {
		change func() error
		want   string
	}{
		"unreachable":        {func() error { return nil }, "connection refused"},
		"readable by others": {func() error { return os.Chmod(file, 0o644) }, "chmod 600 " + file},
		"missing":            {func() error { return os.Remove(file) }, "no such file"},
	} {
		if name == "missing" {
			continue // tested last
		}
		if err := errors.Join(os.Chmod(file, 0o600), tc.change()); err != nil {
			t.Fatal(err)
		}
		results, err := host("a", c).TestNotifications(t.Context(), "ops")
		if err != nil || results["ops"] == nil || !strings.Contains(results["ops"].Error(), tc.want) {
			t.Errorf("%s: %v, %v", name, results, err)
		}
	}
	if err := os.Remove(file); err != nil {
		t.Fatal(err)
	}
	if results, _ := host("a", c).TestNotifications(t.Context(), ""); results["ops"] == nil || !strings.Contains(results["ops"].Error(), "on a: ") {
		t.Errorf("missing: %v", results)
	}
	if _, err := host("a", c).TestNotifications(t.Context(), "nobody"); err == nil {
		t.Error("a receiver that does not exist got a test")
	}
}

func TestTheHeartbeatStopsWhenTheDaemonIsStuck(t *testing.T) {
	testenv.CI(t)
	to := newSink(t)
	c := &replicated{changed: make(chan struct{})}
	c.c.Spec.Notify = state.Notify{HeartbeatFile: secretFile(t, to.URL+"/beat"), HeartbeatEvery: time.Second}
	s := host("a", c)
	stuck := make(chan struct{})
	s.Alive = func() error {
		select {
		case <-stuck:
			return errors.New("stuck")
		default:
			return nil
		}
	}
	leads(t, s)
	eventually(t, "two beats", func() bool { return len(to.bodies()) >= 2 })
	close(stuck)
	eventually(t, "it is said", func() bool { return strings.Contains(s.Receivers()[0].Error, "stuck") })
	beats := len(to.bodies())
	time.Sleep(2500 * time.Millisecond)
	if len(to.bodies()) != beats {
		t.Error("a daemon that is stuck sends heartbeats")
	}
}

func TestFailingAlertmanagerStaysFailingBetweenRefreshes(t *testing.T) {
	to := newSink(t)
	c := shared(t, state.Receiver{Type: state.ReceiverAlertmanager, URL: to.URL})
	if err := c.Propose(t.Context(), down()); err != nil {
		t.Fatal(err)
	}
	s := host("a", c)
	s.standing["ops"] = &standing{}
	s.serve(t.Context(), "ops", true)
	to.answer(http.StatusServiceUnavailable)
	s.serve(t.Context(), "ops", true)
	since := s.Receivers()[0].FailingSince
	s.serve(t.Context(), "ops", true)
	if st := s.standing["ops"]; since.IsZero() || !st.FailingSince.Equal(since) || st.tries != 2 {
		t.Errorf("failing since %s after %d tries, want %s after 2", st.FailingSince, st.tries, since)
	}
	to.answer(http.StatusOK)
	if s.serve(t.Context(), "ops", true); s.Receivers()[0].Error != "" {
		t.Errorf("still failing: %s", s.Receivers()[0].Error)
	}
}

func TestFormerLeaderHasNoFailingReceiver(t *testing.T) {
	testenv.CI(t)
	to := newSink(t)
	to.status, to.entered, to.goOn = http.StatusServiceUnavailable, make(chan struct{}), make(chan struct{})
	defer close(to.goOn)
	c := shared(t, state.Receiver{Type: state.ReceiverWebhook, URL: to.URL})
	s := host("a", c)
	end := leads(t, s)
	if err := c.Propose(t.Context(), down()); err != nil {
		t.Fatal(err)
	}
	wait.Receive(t, "a delivery starts", to.entered)
	if end(); s.Receivers()[0].Error != "" {
		t.Errorf("a follower reports %+v", s.Receivers())
	}
}

func TestRemovedHeartbeatStopsFailing(t *testing.T) {
	to := newSink(t)
	to.answer(http.StatusServiceUnavailable)
	c := &replicated{c: state.New(), changed: make(chan struct{})}
	if err := c.Propose(t.Context(), state.CreateCluster{ID: "c1"}, state.SetSpec{Spec: state.Spec{Hash: "1", Notify: state.Notify{HeartbeatFile: secretFile(t, to.URL), HeartbeatEvery: time.Minute}}}); err != nil {
		t.Fatal(err)
	}
	s := host("a", c)
	leads(t, s)
	eventually(t, "the heartbeat fails", func() bool { return len(s.Receivers()) > 0 })
	if err := c.Propose(t.Context(), state.SetSpec{Base: 1, Spec: state.Spec{Hash: "2"}}); err != nil {
		t.Fatal(err)
	}
	eventually(t, "the heartbeat is forgotten", func() bool { return len(s.Receivers()) == 0 })
}
