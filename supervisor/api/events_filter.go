package api

import (
	"cmp"
	"context"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

// EventFilter selects events. An event must match every field that is set.
type EventFilter struct {
	// Since is inclusive and Until is exclusive.
	Since, Until time.Time
	// Before selects the events with a lower sequence number.
	Before                            uint64
	Services, Hosts, Instances, Kinds []string
	// Severity is the minimum severity.
	Severity state.Severity
}

// Matches reports whether the filter selects an event.
func (f EventFilter) Matches(e state.Event) bool {
	inPeriod := !e.At.Before(f.Since) && (f.Until.IsZero() || e.At.Before(f.Until))
	onPage := f.Before == 0 || e.Seq < f.Before
	return inPeriod && onPage &&
		cmp.Or(e.Severity, state.SeverityOf(e.Kind)).AtLeast(f.Severity) &&
		anyOf(f.Kinds, func(kind string) bool { return kind == string(e.Kind) }) &&
		anyOf(f.Instances, func(name string) bool { return name == e.Instance }) &&
		anyOf(f.Hosts, func(name string) bool { return name == e.Host || name == e.From || e.Object == "host "+name }) &&
		anyOf(f.Services, func(name string) bool { return concernsService(e, name) })
}

// anyOf reports whether names is empty or has a match.
func anyOf(names []string, matches func(string) bool) bool {
	return len(names) == 0 || slices.ContainsFunc(names, matches)
}

// concernsService reports whether an event is about a service, one of its problems, or a
// revision that changes it.
func concernsService(e state.Event, name string) bool {
	if d := e.Change; d != nil {
		return slices.Contains(d.Added, name) || slices.Contains(d.Changed, name) || slices.Contains(d.Removed, name)
	}
	return e.Service == name || e.Object == "service "+name || e.Object == "backups of "+name || e.Object == "database "+state.InstanceName(name, 1)
}

func (f EventFilter) values() url.Values {
	values := url.Values{}
	for name, list := range map[string][]string{"service": f.Services, "host": f.Hosts, "instance": f.Instances, "kind": f.Kinds} {
		if len(list) > 0 {
			values.Set(name, strings.Join(list, ","))
		}
	}
	for name, at := range map[string]time.Time{"since": f.Since, "until": f.Until} {
		if !at.IsZero() {
			values.Set(name, at.UTC().Format(time.RFC3339Nano))
		}
	}
	if f.Before > 0 {
		values.Set("before", strconv.FormatUint(f.Before, 10))
	}
	if f.Severity != "" {
		values.Set("severity", string(f.Severity))
	}
	return values
}

// FindEvents returns up to limit events that a filter selects: the first ones after a
// sequence number, or the latest ones if after is nil.
func (c *Client) FindEvents(ctx context.Context, f EventFilter, after *uint64, limit int) (Events, error) {
	values := f.values()
	values.Set("limit", strconv.Itoa(limit))
	if after != nil {
		values.Set("after", strconv.FormatUint(*after, 10))
	}
	return c.get[Events](ctx, "v1/events", values)
}
