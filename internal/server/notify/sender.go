package notify

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"reflect"
	"slices"
	"sync"
	"time"

	"github.com/supervisord/supervisord/internal/base/ctxtime"
	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/cluster/follow"
	"github.com/supervisord/supervisord/internal/decide/problems"
	"github.com/supervisord/supervisord/internal/state"
)

// Cluster provides this host's copy of the replicated state.
type Cluster interface {
	follow.Writable
	follow.Timed
}

// Options configures a Sender.
type Options struct {
	Host    string
	Cluster Cluster
	// Alive returns an error while the daemon is stalled, which suspends the
	// heartbeat.
	Alive func() error
	// Problems returns the current problems, most severe first.
	Problems func() []problems.Problem
	// UIURL is the URL of this host's web UI. Messages link to it unless the compose file
	// sets another. It may be empty.
	UIURL string
	Log   *slog.Logger
}

// Sender delivers events to the receivers while this host is the leader.
type Sender struct {
	Options
	client *http.Client
	// mailRoots holds the CAs of mail servers. nil selects the system's.
	mailRoots *x509.CertPool

	mu       sync.Mutex
	standing map[string]*standing
}

// standing is the delivery status of a receiver.
type standing struct {
	exchange.Receiver
	// busy is set while a message is in flight. No message is sent before
	// retry.
	busy  bool
	retry time.Time
	// tries counts consecutive failures. refreshed is when the open alerts were
	// last sent to an Alertmanager.
	tries     int
	refreshed time.Time
	// config is the receiver's configuration that the status belongs to.
	config state.Receiver
	// rejected is set if the last message was dropped. The failure is reported until a
	// message is accepted.
	rejected bool
	// repeat is the last event of a message that failed. The retry has the same events, and
	// so the same ID, because the receiver may have processed the message after all.
	repeat uint64
	// singly is the last event of a message that was rejected as a whole.
	singly uint64
	// deferred holds the emails that some of their recipients have yet to accept, oldest first.
	deferred []deferral
	// unrecorded is a completed delivery that has not been committed yet.
	unrecorded *state.FinishDelivery
}

const (
	// sendTimeout is the timeout for one attempt, and finishTimeout is how long an
	// attempt may continue after leadership ends. Both are less than
	// state.ClaimTimeout.
	sendTimeout   = 10 * time.Second
	finishTimeout = 3 * time.Second
	// firstRetry is the delay after the first failure. It doubles up to
	// maxRetry.
	firstRetry = 2 * time.Second
	maxRetry   = 2 * time.Minute
	// refreshEvery is the interval at which open alerts are resent to an
	// Alertmanager.
	refreshEvery = time.Minute
	// maxPause is the sender's polling interval, and idlePause replaces it
	// while there are no receivers.
	maxPause  = time.Second
	idlePause = time.Minute
)

// NewSender returns a Sender. Call Lead to start it.
func NewSender(o Options) *Sender {
	return &Sender{Options: o, standing: map[string]*standing{}, client: &http.Client{
		Timeout: sendTimeout,
		// Send messages only to the configured URL.
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		Transport:     &http.Transport{Proxy: http.ProxyFromEnvironment, DisableKeepAlives: true, TLSHandshakeTimeout: sendTimeout},
	}}
}

// Receivers returns the delivery status of each receiver, sorted by name.
func (s *Sender) Receivers() []exchange.Receiver {
	s.mu.Lock()
	defer s.mu.Unlock()
	var all []exchange.Receiver
	for _, name := range slices.Sorted(maps.Keys(s.standing)) {
		all = append(all, s.standing[name].Receiver)
	}
	return all
}

// Lead sends due notifications until ctx is canceled, which happens when
// leadership is lost.
func (s *Sender) Lead(ctx context.Context) error {
	// A message in flight can still fail, so its end comes first.
	defer s.forget()
	var sending sync.WaitGroup
	defer sending.Wait()
	s.mu.Lock()
	for _, st := range s.standing {
		// A receiver that was unreachable earlier may be reachable now.
		st.retry = time.Time{}
		st.tries = 0
	}
	s.mu.Unlock()
	sending.Go(func() { s.heartbeat(ctx) })
	for {
		c, changed := s.Cluster.Current()
		next := s.round(ctx, c, &sending)
		t := time.NewTimer(max(0, time.Until(next)))
		select {
		case <-ctx.Done():
			t.Stop()
			return ctx.Err()
		case <-t.C:
			continue
		case <-changed:
			t.Stop()
		}
		// Coalesce bursts of changes, none of which is urgent.
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(100 * time.Millisecond):
		}
	}
}

// forget clears the failures when leadership ends. The next leader detects its
// own.
func (s *Sender) forget() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, st := range s.standing {
		st.FailingSince = time.Time{}
		st.Error = ""
	}
}

// round starts the due deliveries and returns the time to check again.
func (s *Sender) round(ctx context.Context, c state.Cluster, sending *sync.WaitGroup) (next time.Time) {
	now := time.Now()
	next = now.Add(maxPause)
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.standing, func(name string, st *standing) bool {
		_, kept := c.Spec.Notify.Receivers[name]
		return !kept && !st.busy && name != heartbeatName
	})
	if len(c.Spec.Notify.Receivers) == 0 {
		return now.Add(idlePause)
	}
	for _, name := range slices.Sorted(maps.Keys(c.Spec.Notify.Receivers)) {
		st := s.standing[name]
		if st == nil {
			st = &standing{Name: name}
			s.standing[name] = st
		}
		if r := c.Spec.Notify.Receivers[name]; !reflect.DeepEqual(r, st.config) {
			// Earlier failures do not apply to a changed receiver.
			st.config = r
			st.Type = r.Type
			st.succeed(0)
		}
		if st.busy || now.Before(st.retry) {
			continue
		}
		if d, ok := st.takeDeferred(now); ok {
			st.busy = true
			sending.Go(func() { s.resend(ctx, name, c.Spec.Notify.Receivers[name], d) })
			continue
		}
		b, again := due(c, name, s.Cluster.Now())
		if !again.IsZero() {
			if at := now.Add(again.Sub(s.Cluster.Now())); at.Before(next) && at.After(now) {
				next = at
			}
		}
		refresh := st.Type == state.ReceiverAlertmanager && now.Sub(st.refreshed) >= refreshEvery
		if len(b.events) == 0 && !b.ahead && !refresh {
			continue
		}
		st.busy = true
		sending.Go(func() { s.serve(ctx, name, refresh) })
	}
	return next
}

func (st *standing) fail(err error) {
	now := time.Now()
	if st.FailingSince.IsZero() {
		st.FailingSince = now.UTC()
	}
	st.Error = err.Error()
	st.Failed++
	st.retry = now.Add(max(failureOf(err).wait, ctxtime.Backoff(st.tries+1, firstRetry, maxRetry)))
	st.tries++
}

func (st *standing) succeed(sent int) {
	st.FailingSince = time.Time{}
	st.Error = ""
	st.tries = 0
	st.retry = time.Time{}
	st.rejected = false
	if sent > 0 {
		st.Sent++
		st.LastSent = time.Now().UTC()
	}
}

// record commits a completed delivery. If the commit fails, it is retried
// before anything else is sent.
func (s *Sender) record(ctx context.Context, name string, done *state.FinishDelivery) error {
	s.mu.Lock()
	if done == nil {
		done = s.standing[name].unrecorded
	}
	s.standing[name].unrecorded = done
	s.mu.Unlock()
	if done == nil {
		return nil
	}
	if err := s.Cluster.Propose(ctx, *done); err != nil && !errors.Is(err, state.ErrRefused) {
		return fmt.Errorf("record what was sent: %w", err)
	}
	s.mu.Lock()
	s.standing[name].unrecorded = nil
	s.mu.Unlock()
	return nil
}

// refresh resends the open alerts to an Alertmanager, which resolves alerts
// that are not refreshed and loses all alerts on restart.
func (s *Sender) refresh(ctx context.Context, name string) error {
	c, _ := s.Cluster.Current()
	r := c.Spec.Notify.Receivers[name]
	d := state.Delivery{}
	d, _ = c.Deliveries.Get(name)
	var open []state.Event
	for a := range c.Alerts.Values() {
		e := state.Event{Seq: a.Event, At: a.Raised, Kind: state.EventProblemRaised, Severity: a.Severity, Project: a.Project, Alert: &a}
		if from, told := earliestSendTime(c, r, e); told && d.Has(a.Event) && !s.Cluster.Now().Before(from) {
			open = append(open, e)
		}
	}
	if len(open) == 0 {
		return nil
	}
	return s.transmit(ctx, r, s.message(c, name, s.renewed(c, open)))
}

// renewed returns the events with each open alert updated to its current cause,
// because a message may have waited for a silence to end or may be a repeat.
func (s *Sender) renewed(c state.Cluster, events []state.Event) []state.Event {
	now := s.Problems()
	events = slices.Clone(events)
	for n, e := range events {
		if e.Kind != state.EventProblemRaised || e.Alert == nil {
			continue
		}
		if open, raised := c.Alerts.Get(e.Alert.ID()); raised && open.Event == e.Seq {
			open = problems.Renewed(open, now)
			events[n].Alert = &open
		}
	}
	return events
}

// transmit sends a message to a receiver.
func (s *Sender) transmit(ctx context.Context, r state.Receiver, m message) error {
	ctx, cancel := context.WithTimeout(ctx, sendTimeout)
	defer cancel()
	var secret secrets
	for _, file := range []struct {
		path string
		to   *string
	}{{r.URLFile, &secret.url}, {r.TokenFile, &secret.token}, {r.SecretFile, &secret.key}} {
		if file.path == "" {
			continue
		}
		var err error
		if *file.to, err = readSecret(file.path); err != nil {
			return fmt.Errorf("on %s: %w", s.Host, err)
		}
	}
	if r.Type == state.ReceiverEmail {
		if err := mail(ctx, r, secret.key, s.mailRoots, m); err != nil {
			if ctx.Err() != nil && !failureOf(err).final {
				return fmt.Errorf("the mail server did not respond in time: %w", ctx.Err())
			}
			return secret.redact(err)
		}
		return nil
	}
	all, err := posts(r, secret, m)
	if err == nil {
		err = send(ctx, s.client, secret.token, all)
	}
	if err != nil {
		return secret.redact(err)
	}
	return nil
}

// TestNotifications sends a test message from this host to the named receiver,
// or to all receivers if name is empty. It returns each receiver's error, which
// is nil on success.
func (s *Sender) TestNotifications(ctx context.Context, name string) (map[string]error, error) {
	c, _ := s.Cluster.Current()
	results := map[string]error{}
	var mu sync.Mutex
	var all sync.WaitGroup
	for to, r := range c.Spec.Notify.Receivers {
		if name != "" && name != to {
			continue
		}
		all.Go(func() {
			err := s.test(ctx, c, to, r)
			if err == nil {
				// The receiver works again, so retry now.
				s.update(to, func(st *standing) { st.succeed(0) })
			}
			mu.Lock()
			defer mu.Unlock()
			results[to] = err
		})
	}
	all.Wait()
	if len(results) == 0 && name != "" {
		return nil, fmt.Errorf("there is no receiver %q in x-supervisor.notify", name)
	}
	return results, nil
}

func (s *Sender) test(ctx context.Context, c state.Cluster, name string, r state.Receiver) error {
	now := s.Cluster.Now()
	a := state.Alert{
		Key: testKey, Subject: problems.AboutReceiver.Subject(name), Severity: state.SeverityInfo, Since: now, Raised: now,
		Summary: "this is a test notification from " + s.Host + "; no action is needed",
	}
	e := state.Event{Seq: uint64(now.UnixMilli()), At: now, Kind: state.EventProblemRaised, Severity: a.Severity, Alert: &a}
	if err := s.transmit(ctx, r, s.message(c, name, []state.Event{e})); err != nil || r.Type != state.ReceiverPagerDuty {
		return err
	}
	e.Kind = state.EventProblemCleared
	return s.transmit(ctx, r, s.message(c, name, []state.Event{e}))
}
