package docker

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/docker/docker/api/types/events"
	"github.com/docker/docker/api/types/filters"

	"github.com/supervisord/supervisord/internal/host/agent"
)

// Watch calls f for each event of this cluster's containers, in order and from
// the calling goroutine, until ctx is canceled or the stream breaks. A broken
// stream returns ErrUnavailable, and the caller must reconnect.
//
// The first event is Connected, sent once Docker has accepted the subscription.
// No later event is missed. Earlier events are not replayed, so the caller
// should list the containers once.
//
// Docker does not always notice that a container has run out of memory. There
// is then no OOM event, only Died with code 137.
func (e *Engine) Watch(ctx context.Context, f func(agent.Event)) error {
	// Docker's version may have changed since the stream broke.
	if err := e.Ping(ctx); err != nil {
		return fmt.Errorf("watch containers: %w", err)
	}
	if err := e.watch(ctx, f); err != nil {
		return failure(ctx, err, "watch containers")
	}
	return nil
}

// watch makes the HTTP request directly. The client's Events method reports a
// refused connection only after it has returned, so it cannot show when the
// subscription is established.
func (e *Engine) watch(ctx context.Context, f func(agent.Event)) (err error) {
	c := e.api()
	transport := &http.Transport{
		// The dialer handles TLS itself if that is configured.
		DialContext:       func(ctx context.Context, _, _ string) (net.Conn, error) { return c.Dialer()(ctx) },
		DisableKeepAlives: true,
	}
	query, err := e.watchQuery(time.Now())
	if err != nil {
		return err
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://engine/v"+c.ClientVersion()+"/events?"+query.Encode(), nil)
	if err != nil {
		return err
	}
	resp, err := transport.RoundTrip(req)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, resp.Body.Close()) }()
	if resp.StatusCode != http.StatusOK {
		return refusal(resp)
	}
	// Docker's configuration may have changed.
	e.logging.Store(nil)
	f(agent.Event{Kind: agent.Connected, At: time.Now()})
	for messages := json.NewDecoder(resp.Body); ; {
		var m events.Message
		if err := messages.Decode(&m); err != nil {
			return err
		}
		stops := e.sendsOwnStopSignal(m)
		if event, ok := translateEvent(m); (ok || stops) && e.claims(&event, m) {
			f(event)
		}
	}
}

// watchQuery returns the query for events since a given time. Docker sends the
// response header slightly before it subscribes; passing the request time makes
// it also send the events in that gap.
func (e *Engine) watchQuery(since time.Time) (url.Values, error) {
	// Docker cannot filter on "label or ID", and adopted containers lack our
	// labels.
	args := filters.NewArgs()
	args.Add("type", string(events.ContainerEventType))
	for _, a := range []events.Action{events.ActionStart, events.ActionPause, events.ActionUnPause, events.ActionDie, events.ActionKill, events.ActionOOM, events.ActionHealthStatus, events.ActionDestroy} {
		args.Add("event", string(a))
	}
	text, err := filters.ToJSON(args)
	if err != nil {
		return nil, err
	}
	return url.Values{
		"filters": {text},
		"since":   {fmt.Sprintf("%d.%09d", since.Unix(), since.Nanosecond())},
	}, nil
}

func refusal(resp *http.Response) error {
	const longest = 4096
	body, err := io.ReadAll(io.LimitReader(resp.Body, longest))
	if err != nil {
		return fmt.Errorf("%s: %w", resp.Status, err)
	}
	return fmt.Errorf("the engine returned %s: %s", resp.Status, strings.TrimSpace(string(body)))
}

// claims reports whether an event belongs to one of our containers. For an
// adopted container it fills in the instance from the state.
func (e *Engine) claims(event *agent.Event, m events.Message) bool {
	if m.Actor.Attributes[LabelCluster] == e.cluster {
		return true
	}
	a, ok := e.adoptedHere()[m.Actor.ID]
	if ok {
		event.Instance = a.Instance
	}
	return ok
}

// isTerminationSignal reports whether signal is a termination signal, unlike SIGHUP for
// example.
func isTerminationSignal(signal string) bool {
	n, err := strconv.Atoi(signal)
	return err == nil && slices.Contains([]syscall.Signal{syscall.SIGINT, syscall.SIGQUIT, syscall.SIGKILL, syscall.SIGTERM}, syscall.Signal(n))
}

// translateEvent converts a Docker event. It returns false for events that the
// agent ignores.
func translateEvent(m events.Message) (agent.Event, bool) {
	e := agent.Event{
		At:        time.Unix(0, m.TimeNano).UTC(),
		Container: m.Actor.ID,
		Instance:  m.Actor.Attributes[LabelInstance],
	}
	if status, ok := strings.CutPrefix(string(m.Action), string(events.ActionHealthStatus)+": "); ok {
		e.Kind = agent.HealthChanged
		e.Health = agent.HealthStatus(status)
		return e, e.Health == agent.HealthHealthy || e.Health == agent.HealthUnhealthy
	}
	switch m.Action {
	case events.ActionStart:
		e.Kind = agent.Started
	case events.ActionPause:
		e.Kind = agent.Paused
	case events.ActionUnPause:
		e.Kind = agent.Unpaused
	case events.ActionOOM:
		e.Kind = agent.OOM
	case events.ActionKill:
		e.Kind = agent.Signalled
		return e, isTerminationSignal(m.Actor.Attributes["signal"])
	case events.ActionDestroy:
		e.Kind = agent.Removed
	case events.ActionDie:
		code, err := strconv.Atoi(m.Actor.Attributes["exitCode"])
		if err != nil {
			// The container exited even if the code is missing, and 0 would
			// look like success.
			code = -1
		}
		e.Kind = agent.Died
		e.ExitCode = code
	default:
		return agent.Event{}, false
	}
	return e, true
}
