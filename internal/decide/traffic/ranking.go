package traffic

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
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

// Ranking adds up requests. The zero value is empty.
type Ranking struct {
	Total Group `json:"total"`
	// Truncated reports whether a log had more lines in the period than were read.
	Truncated bool `json:"truncated"`
	groups    map[string]Group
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
	}
}

// Top returns up to n groups, those with the most time first.
func (t *Ranking) Top(n int) []Group {
	all := slices.SortedFunc(maps.Values(t.groups), func(a, b Group) int {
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
	for _, g := range t.Top(maxSent) {
		if err := lines.Encode(g); err != nil {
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
		var g Group
		if err := lines.Decode(&g); err != nil {
			return Ranking{}, fmt.Errorf("read the ranking: %w", err)
		}
		t.add(g)
	}
	return t, nil
}
