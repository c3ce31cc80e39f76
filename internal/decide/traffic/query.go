package traffic

import (
	"maps"
	"net/url"
	"slices"
	"strings"
)

// This file finds the costly pages of an application that routes by query, as in "GET /index.php?title=Special:Search".
//
// No name or value shows whether a parameter selects a page, so a route is split by the parameter that best
// explains where its time goes. Search terms and offsets explain nothing, and leave the route in one piece.

const (
	// A page needs leastPageRequests and leastPageShare of its route's time, and must be slowPage times as slow as
	// the route's other requests. A value that has most of the time need not be slow.
	leastPageRequests, leastPageShare, slowPage = 3, 0.1, 2
	// maxParameters limits the parameters of a request, and maxTallied those of a ranking.
	maxParameters, maxTallied = 16, 50_000
	// maxPageNumber is the length of the longest number that is shown, as in "page_id=42".
	maxPageNumber = 6
)

// queries has a Group for each "KEY=VALUE" of each route. "KEY=*" has all requests with the key.
type queries struct {
	of   map[string]map[string]Group
	size int
}

func (q *queries) add(route string, parameters ...Group) {
	for _, p := range parameters {
		earlier, known := q.of[route][p.Name]
		if !known {
			if q.size == maxTallied {
				continue
			}
			q.size++
		}
		if q.of == nil {
			q.of = map[string]map[string]Group{}
		}
		if q.of[route] == nil {
			q.of[route] = map[string]Group{}
		}
		q.of[route][p.Name] = p.plus(earlier)
	}
}

// parametersOf returns the groups of a request in queries. Like a route, they omit tokens and are printable.
func parametersOf(uri string) (names []string) {
	_, query, _ := strings.Cut(uri, "?")
	pairs := strings.SplitN(query, "&", maxParameters+1)
	for _, pair := range pairs[:min(len(pairs), maxParameters)] {
		key, escaped, _ := strings.Cut(pair, "=")
		if key == "" || !isName([]byte(key)) || slices.Contains(names, key+"="+hidden) {
			continue
		}
		names = append(names, key+"="+hidden)
		if value, err := url.QueryUnescape(escaped); err == nil && isPageName(value) {
			names = append(names, key+"="+value)
		}
	}
	return names
}

// isPageName reports whether a value is a short number, or consists of names as in "product/search".
func isPageName(value string) bool {
	if strings.Trim(value, "0123456789") == "" {
		return len(value) <= maxPageNumber
	}
	words := strings.FieldsFunc(value, func(c rune) bool { return c == '/' || c == ':' })
	return len(value) <= 2*maxName && !slices.ContainsFunc(words, func(word string) bool { return !isName([]byte(word)) })
}

// splitByQuery returns the costly pages of a route, and the rest of the route.
func splitByQuery(route Group, parameters map[string]Group) []Group {
	values := map[string][]Group{}
	for _, name := range slices.Sorted(maps.Keys(parameters)) {
		key, value, _ := strings.Cut(name, "=")
		if value != hidden {
			values[key] = append(values[key], parameters[name])
		} else if values[key] == nil {
			values[key] = []Group{}
		}
	}
	var best []Group
	for _, key := range slices.Sorted(maps.Keys(values)) {
		if split := splitBy(route, parameters[key+"="+hidden], values[key]); len(split) > 1 && explained(split) > explained(best) {
			best = split
		}
	}
	if best == nil {
		return []Group{route}
	}
	return best
}

// splitBy splits a route by one parameter. withKey has the requests with any value.
func splitBy(route, withKey Group, values []Group) (split []Group) {
	rest, unnamed := route, withKey
	isCostly := func(g Group) bool {
		return g.Requests >= leastPageRequests && g.Seconds >= leastPageShare*route.Seconds && g.Requests < rest.Requests
	}
	isSlow := func(g Group) bool { return g.mean() > slowPage*rest.minus(g).mean() }
	separate := func(g Group) {
		rest, unnamed = rest.minus(g), unnamed.minus(g)
		g.Name = route.Name + "?" + g.Name
		split = append(split, g)
	}
	for _, g := range costliest(slices.Values(values), len(values)) {
		dominates := g.Seconds > route.Seconds/2 && g.Requests < withKey.Requests
		if isCostly(g) && (dominates || isSlow(g)) {
			separate(g)
		}
	}
	if isCostly(unnamed) && isSlow(unnamed) {
		separate(unnamed)
	}
	return append(split, rest)
}

// explained rises with the variance of the response times that lies between the groups of a split.
func explained(split []Group) (sum float64) {
	for _, g := range split {
		sum += g.Seconds * g.mean()
	}
	return sum
}
