package traffic

import "github.com/supervisord/supervisord/lbconfig/accesslog"

// This file finds routes that worked before a release and fail since.
//
// Each host's [Sampler] picks a few responses per route from the access log. The leader's [Ledger] files
// them by the version that responded, and compares the versions. Samples rather than totals bound the
// cost on a busy site, and keep a single client from outweighing the others.
//
// The package is pure, and its types are not safe for concurrent use.

// A report has at most routesPerReport routes of a service, and samplesPerReport samples of each. It has
// as many again with 4xx responses.
const routesPerReport, samplesPerReport = 64, 4

// RouteSample is one response.
type RouteSample struct {
	// Instance is an ID. Client and Status are as in accesslog.Attempt.
	Instance string `json:"instance"`
	Client   uint32 `json:"client"`
	Status   int    `json:"status"`
}

// RouteReport maps service name and route to samples. The routes are not redacted.
type RouteReport map[string]map[string][]RouteSample

// RouteSampler builds reports. The zero value is empty.
type RouteSampler struct {
	// report has the responses other than 4xx. A scanner can fill only rejections.
	report, rejections RouteReport
	route              []byte
}

func isRejection(status int) bool { return status/100 == 4 }

// Add offers an instance's response. An abandoned request shows neither that a route works nor that it fails.
func (s *RouteSampler) Add(service, instance string, method, uri []byte, a accesslog.Attempt) {
	if a.Status == 0 {
		return
	}
	s.route = AppendRoute(s.route[:0], method, uri)
	to := &s.report
	if isRejection(a.Status) {
		to = &s.rejections
	}
	routes := (*to)[service]
	samples, known := routes[string(s.route)]
	if len(samples) == samplesPerReport || (!known && len(routes) == routesPerReport) {
		return
	}
	for _, earlier := range samples {
		if earlier.Client == a.Client && earlier.Instance == instance {
			return
		}
	}
	to.add(service, string(s.route), RouteSample{Instance: instance, Client: a.Client, Status: a.Status})
}

func (r *RouteReport) add(service, route string, samples ...RouteSample) {
	if *r == nil {
		*r = RouteReport{}
	}
	if (*r)[service] == nil {
		(*r)[service] = map[string][]RouteSample{}
	}
	(*r)[service][route] = append((*r)[service][route], samples...)
}

// Take returns the samples since the last call.
func (s *RouteSampler) Take() RouteReport {
	r := s.report
	for service, routes := range s.rejections {
		for route, samples := range routes {
			r.add(service, route, samples...)
		}
	}
	s.report, s.rejections = nil, nil
	return r
}
