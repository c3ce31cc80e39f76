package traffic

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"
	"maps"
	"net/netip"
	"slices"
	"unicode"

	"github.com/supervisord/supervisord/internal/base/text"
	"github.com/supervisord/supervisord/lbconfig/accesslog"
)

// This file groups logged requests by route, user agent or client, and ranks the groups by the
// time that instances spent on them. The names are only for those who may read logs.

// The ways to group requests.
const (
	ByRoute  = "route"
	ByAgent  = "agent"
	ByClient = "client"
)

// LogPrefix, followed by a grouping, is the name under which a host serves its Tally as one of
// nginx's logs.
const LogPrefix = "top-"

const (
	maxGroupName = 200
	// maxSent is the number of groups that a host sends. The others count only toward the total.
	maxSent = 1000
	// maxSentParameters is the number of query parameters that a host sends with a route.
	maxSentParameters = 50
)

// CheckRanking returns an error unless by is a grouping.
func CheckRanking(by string) error {
	if by != ByRoute && by != ByAgent && by != ByClient {
		return fmt.Errorf("%q: expected route, agent or client", by)
	}
	return nil
}

// Group is a set of requests, and the time that instances spent on them.
type Group struct {
	Name     string  `json:"name"`
	Requests int     `json:"requests"`
	Seconds  float64 `json:"seconds"`
}

func (g Group) plus(other Group) Group {
	return Group{Name: g.Name, Requests: g.Requests + other.Requests, Seconds: g.Seconds + other.Seconds}
}

func (g Group) minus(other Group) Group {
	return Group{Name: g.Name, Requests: g.Requests - other.Requests, Seconds: max(0, g.Seconds-other.Seconds)}
}

func (g Group) mean() float64 { return g.Seconds / float64(max(1, g.Requests)) }

// Ranking adds up requests. The zero value is empty.
type Ranking struct {
	Total Group `json:"total"`
	// Truncated reports whether a log had more lines in the period than were read.
	Truncated bool `json:"truncated"`
	groups    map[string]Group
	queries   queries
}

// sentGroup is a line of Encode. Earlier versions ignore Parameters.
type sentGroup struct {
	Group
	Parameters []Group `json:"parameters,omitempty"`
}

// Count adds the request of a log line, which e was read from. It skips a request that reached no
// instance, and a WebSocket, whose duration is not work.
func (t *Ranking) Count(by string, e accesslog.Entry, line []byte) {
	var g Group
	for attempt := range accesslog.Parse(line) {
		g.Requests = 1
		g.Seconds += attempt.Took.Seconds()
	}
	const switchingProtocols = 101
	if g.Requests == 0 || e.Status == switchingProtocols {
		return
	}
	g.Name = text.Head(text.Printable(cmp.Or(nameOf(by, e), "-"), unicode.ReplacementChar), maxGroupName)
	t.Total = t.Total.plus(g)
	t.add(g)
	if by == ByRoute {
		for _, name := range parametersOf(e.URI) {
			t.queries.add(g.Name, Group{Name: name, Requests: g.Requests, Seconds: g.Seconds})
		}
	}
}

func nameOf(by string, e accesslog.Entry) string {
	switch by {
	case ByRoute:
		return string(AppendRoute(nil, []byte(e.Method), []byte(e.URI)))
	case ByAgent:
		return e.Agent
	}
	if address, err := netip.ParseAddr(e.Client); err == nil && address.Unmap().Is6() {
		// One client usually controls this many addresses.
		return netip.PrefixFrom(address, 64).Masked().String()
	}
	return e.Client
}

func (t *Ranking) add(g Group) {
	if t.groups == nil {
		t.groups = map[string]Group{}
	}
	t.groups[g.Name] = g.plus(t.groups[g.Name])
}

// Merge adds another host's tally.
func (t *Ranking) Merge(other Ranking) {
	t.Total = t.Total.plus(other.Total)
	t.Truncated = t.Truncated || other.Truncated
	for _, g := range other.groups {
		t.add(g)
		t.queries.add(g.Name, slices.Collect(maps.Values(other.queries.of[g.Name]))...)
	}
}

// Top returns up to n groups, those with the most time first. The costly pages of an application that routes
// by query are separate groups.
func (t *Ranking) Top(n int) []Group {
	var all []Group
	for _, g := range t.groups {
		all = append(all, splitByQuery(g, t.queries.of[g.Name])...)
	}
	return costliest(slices.Values(all), n)
}

func costliest(groups iter.Seq[Group], n int) []Group {
	all := slices.SortedFunc(groups, func(a, b Group) int {
		return cmp.Or(cmp.Compare(b.Seconds, a.Seconds), cmp.Compare(b.Requests, a.Requests), cmp.Compare(a.Name, b.Name))
	})
	return all[:min(n, len(all))]
}

// Encode writes one line of JSON with the total, and one for each of the top groups.
func (t *Ranking) Encode(out io.Writer) error {
	lines := json.NewEncoder(out)
	lines.SetEscapeHTML(false)
	if err := lines.Encode(t); err != nil {
		return err
	}
	for _, g := range costliest(maps.Values(t.groups), maxSent) {
		if err := lines.Encode(sentGroup{g, costliest(maps.Values(t.queries.of[g.Name]), maxSentParameters)}); err != nil {
			return err
		}
	}
	return nil
}

// DecodeRanking reads the output of Encode.
func DecodeRanking(in io.Reader) (Ranking, error) {
	var t Ranking
	lines := json.NewDecoder(in)
	if err := lines.Decode(&t); errors.Is(err, io.EOF) {
		return Ranking{}, errors.New("its version cannot rank requests")
	} else if err != nil {
		return Ranking{}, fmt.Errorf("read the total: %w", err)
	}
	for lines.More() {
		var g sentGroup
		if err := lines.Decode(&g); err != nil {
			return Ranking{}, fmt.Errorf("read the ranking: %w", err)
		}
		t.add(g.Group)
		t.queries.add(g.Name, g.Parameters...)
	}
	return t, nil
}
