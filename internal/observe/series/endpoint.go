package series

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/state/wording"
)

// Backend provides the data recorded by all hosts.
type Backend interface {
	Recorded(ctx context.Context, q exchange.RecordedQuery) (exchange.Recorded, error)
	// Decided returns the decision that was active for a service at the end of
	// the query's range, or nil if none is recorded. The missing map holds the
	// error of each host that did not respond.
	Decided(ctx context.Context, q exchange.DecidedQuery) (d *exchange.Decided, missing map[string]string, err error)
	// Replay recomputes recorded decisions.
	Replay(ctx context.Context, q exchange.DecidedQuery) (exchange.Replayed, error)
}

// Endpoint serves queries for recorded data.
type Endpoint struct {
	Backend Backend
	Current func() (state.Cluster, <-chan struct{})
	Now     func() time.Time
}

// Routes returns the handlers, keyed by route pattern.
func (e Endpoint) Routes() map[string]func(*http.Request) (any, error) {
	return map[string]func(*http.Request) (any, error){
		"GET /v1/series":                      e.series,
		"GET /v1/decisions/{service}/at":      e.decided,
		"GET /v1/decisions/{service}/replay":  e.replay,
		"GET /v1/decisions/{service}/preview": previewer{e, make(chan struct{}, 1)}.preview,
	}
}

const (
	// defaultPoints is the maximum number of points if the request has no step,
	// and maxPoints is the maximum if it has one.
	defaultPoints = 360
	maxPoints     = 10_000
	// maxSubjects limits the subjects in one request.
	maxSubjects = 200
)

func (e Endpoint) series(r *http.Request) (any, error) {
	return e.query(r.Context(), r.URL.Query())
}

func (e Endpoint) query(ctx context.Context, values url.Values) (Answer, error) {
	q, err := e.span(values)
	if err != nil {
		return Answer{}, err
	}
	if q.Subjects, err = e.subjects(values); err != nil {
		return Answer{}, err
	}
	wanted, err := wantedMetrics(list(values, "metric"), q.Subjects)
	if err != nil {
		return Answer{}, err
	}
	if points := q.Steps * len(q.Subjects); points > defaultPoints*maxSubjects {
		return Answer{}, invalid("request fewer subjects, a shorter period or a larger step", "%d subjects with %d points each is too much for one response", len(q.Subjects), q.Steps)
	}
	recorded, err := e.Backend.Recorded(ctx, q)
	if err != nil {
		return Answer{}, fmt.Errorf("read the history: %w", err)
	}
	for n, subject := range q.Subjects {
		if len(recorded.Subjects[n].Columns) == 0 && !e.exists(subject) {
			return Answer{}, &exchange.Error{
				Status: http.StatusNotFound, Message: fmt.Sprintf("%s %q not found, and it has no history in that period", subject.Kind, subject.Name),
				Hint: "see /v1/" + subject.Kind + "s",
			}
		}
	}
	c, _ := e.Current()
	a := Answer{From: q.From, To: q.To(), StepSeconds: int(q.Step / time.Second), Series: []Series{}, Marks: marks(c, recorded.Events, q.Subjects)}
	for n, subject := range q.Subjects {
		for _, m := range wanted {
			if slices.Contains(m.of, subject.Kind) {
				a.Series = append(a.Series, m.series(subject, recorded.Subjects[n], q.Steps))
			}
		}
	}
	a.Incomplete = incomplete(recorded.Missing)
	return a, nil
}

func incomplete(missing map[string]string) (out []string) {
	for _, host := range slices.Sorted(maps.Keys(missing)) {
		out = append(out, "records from host "+host+" are missing: "+missing[host])
	}
	return out
}

func (e Endpoint) exists(s exchange.Subject) bool {
	c, _ := e.Current()
	switch s.Kind {
	case exchange.OfService:
		_, ok := c.Service(s.Name)
		return ok
	case exchange.OfHost:
		_, ok := c.Hosts.Get(s.Name)
		return ok
	}
	for i := range c.Instances.Values() {
		if i.Name == s.Name {
			return true
		}
	}
	// An instance that failed before it was ready is gone without any history.
	name, numbered := strings.CutSuffix(strings.TrimRight(s.Name, "0123456789"), "-")
	_, ok := c.Service(name)
	return numbered && ok
}

func (m metric) series(s exchange.Subject, r exchange.Recording, steps int) Series {
	out := Series{Metric: m.name, Unit: m.unit, Points: make([]exchange.Figure, steps)}
	switch s.Kind {
	case exchange.OfService:
		out.Service = s.Name
	case exchange.OfInstance:
		out.Instance = s.Name
	case exchange.OfHost:
		out.Host = s.Name
	}
	for n := range out.Points {
		out.Points[n] = m.point(r, n)
	}
	return out
}

// span returns the requested time range. The range is aligned to whole steps,
// so that repeated queries yield the same points.
func (e Endpoint) span(values url.Values) (q exchange.RecordedQuery, err error) {
	from, to, err := e.period(values)
	if err != nil {
		return q, err
	}
	if q.Step, err = step(values.Get("step"), to.Sub(from)); err != nil {
		return q, err
	}
	seconds := int64(q.Step / time.Second)
	begin := from.Unix() - from.Unix()%seconds
	steps := (to.Unix() - begin + seconds - 1) / seconds
	if steps > maxPoints {
		return q, invalid(fmt.Sprintf("use a step of %s or more", stepFor(to.Sub(from), maxPoints)), "step %s produces %d points; the maximum is %d", q.Step, steps, maxPoints)
	}
	q.From = time.Unix(begin, 0).UTC()
	q.Steps = int(max(1, steps))
	return q, nil
}

// period returns the from and to parameters. The default is the last hour.
func (e Endpoint) period(values url.Values) (from, to time.Time, err error) {
	if to, err = timeParam(values, "to", e.Now().UTC()); err != nil {
		return from, to, err
	}
	if from, err = timeParam(values, "from", to.Add(-time.Hour)); err != nil {
		return from, to, err
	}
	if !from.Before(to) {
		return from, to, invalid("", "from %s is not before to %s", from.Format(time.RFC3339), to.Format(time.RFC3339))
	}
	return from, to, nil
}

func step(text string, span time.Duration) (time.Duration, error) {
	if text == "" {
		return stepFor(span, defaultPoints), nil
	}
	d, err := time.ParseDuration(text)
	if err != nil || d < time.Second || d%time.Second != 0 {
		return 0, invalid("", "step %q: expected whole seconds, such as 10s or 5m", text)
	}
	return d, nil
}

// stepFor returns the shortest standard step that yields at most the given
// number of points.
func stepFor(span time.Duration, points int) time.Duration {
	for _, d := range []time.Duration{
		time.Second, 2 * time.Second, 5 * time.Second, 10 * time.Second, 20 * time.Second, 30 * time.Second,
		time.Minute, 2 * time.Minute, 5 * time.Minute, 10 * time.Minute, 20 * time.Minute, 30 * time.Minute, time.Hour, 2 * time.Hour,
	} {
		if span <= time.Duration(points)*d {
			return d
		}
	}
	return (span / time.Duration(points)).Truncate(time.Hour) + time.Hour
}

func timeParam(values url.Values, name string, fallback time.Time) (time.Time, error) {
	text := values.Get(name)
	if text == "" {
		return fallback, nil
	}
	t, err := time.Parse(time.RFC3339Nano, text)
	if err != nil || t.Unix() < 0 {
		return t, invalid("", "%s %q: expected a time such as 2026-03-01T12:00:00Z", name, text)
	}
	return t.UTC(), nil
}

// list returns the values of a query parameter, splitting each at commas.
func list(values url.Values, name string) []string {
	var out []string
	for _, text := range values[name] {
		for part := range strings.SplitSeq(text, ",") {
			if part = strings.TrimSpace(part); part != "" && !slices.Contains(out, part) {
				out = append(out, part)
			}
		}
	}
	return out
}

// subjects returns the subjects named in the request, or all of the project's services
// if there are none. Removed subjects are accepted because they still have a history.
func (e Endpoint) subjects(values url.Values) ([]exchange.Subject, error) {
	var out []exchange.Subject
	for _, kind := range []string{exchange.OfService, exchange.OfInstance, exchange.OfHost} {
		for _, name := range list(values, kind) {
			out = append(out, exchange.Subject{Kind: kind, Name: name})
		}
	}
	if len(out) == 0 {
		c, _ := e.Current()
		for _, name := range slices.Sorted(maps.Keys(c.In(values.Get("project")).Spec.Services)) {
			out = append(out, exchange.Subject{Kind: exchange.OfService, Name: name})
		}
	}
	if len(out) > maxSubjects {
		return nil, invalid("request fewer services, instances or hosts", "%d subjects in one request; the maximum is %d", len(out), maxSubjects)
	}
	return out, nil
}

// wantedMetrics returns the named metrics, or all metrics if none is named.
// Each must apply to at least one subject.
func wantedMetrics(named []string, subjects []exchange.Subject) ([]metric, error) {
	var known []metric
	for _, m := range metrics() {
		if slices.ContainsFunc(subjects, func(s exchange.Subject) bool { return slices.Contains(m.of, s.Kind) }) {
			known = append(known, m)
		}
	}
	if len(named) == 0 || len(subjects) == 0 {
		return known, nil
	}
	var out []metric
	for _, name := range named {
		at := slices.IndexFunc(known, func(m metric) bool { return m.name == name })
		if at < 0 {
			kind := subjects[0].Kind
			return nil, invalid(fmt.Sprintf("valid %s metrics are %s", kind, strings.Join(names(metricsOf(kind)), ", ")), "unknown metric %q for a %s", name, kind)
		}
		out = append(out, known[at])
	}
	return out, nil
}

func invalid(hint, format string, args ...any) *exchange.Error {
	return &exchange.Error{Status: http.StatusBadRequest, Message: fmt.Sprintf(format, args...), Hint: hint}
}

// marked reports whether an event belongs on a chart: a count change, the start
// or end of a deploy, or a failure.
func marked(k state.EventKind) bool {
	switch k {
	case state.EventScaledOut, state.EventScaledIn, state.EventHeld, state.EventReleased, state.EventServiceStopped, state.EventServiceStarted,
		state.EventServiceAsleep, state.EventServiceWoken,
		state.EventServiceRestarting, state.EventSpecAccepted, state.EventReleaseHealthy, state.EventReleaseFailed, state.EventReleasePaused,
		state.EventRolledBack, state.EventCanaryStarted, state.EventCanaryPromoted, state.EventCanaryAborted, state.EventCanaryFailed,
		state.EventInstanceFailed, state.EventInstanceUnhealthy, state.EventInstanceAvoided,
		state.EventHostLost, state.EventHostBack, state.EventNginxFailed, state.EventNginxRecovered:
		return true
	}
	return false
}

// marks returns the events that concern the subjects, including cluster-wide
// events.
func marks(c state.Cluster, events []state.Event, subjects []exchange.Subject) []Mark {
	out := []Mark{}
	for _, event := range events {
		if !marked(event.Kind) || !slices.ContainsFunc(subjects, func(s exchange.Subject) bool { return concerns(c, event, s) }) {
			continue
		}
		e := wording.Told(event)
		out = append(out, Mark{At: e.At, Kind: e.Kind, Severity: e.Severity, Service: e.Service, Instance: e.Instance, Host: e.Host, Message: e.Message})
	}
	return out
}

func concerns(c state.Cluster, e state.Event, s exchange.Subject) bool {
	if s.Kind != exchange.OfHost && e.Project != c.ProjectOf(s.Name) {
		return false
	}
	switch s.Kind {
	case exchange.OfService:
		return e.Service == s.Name || (e.Service == "" && e.Instance == "")
	case exchange.OfInstance:
		ofItsService := e.Instance == "" && e.Service != "" && strings.HasPrefix(s.Name, e.Service+"-")
		general := e.Service == "" && e.Instance == ""
		return e.Instance == s.Name || ofItsService || general
	}
	return e.Host == s.Name
}
