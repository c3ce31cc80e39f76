// Package routestats finds routes that worked before a release and fail since.
//
// Each host's [Sampler] picks a few responses per route from the access log. The leader's [Ledger] files
// them by the version that responded, and compares the versions. Samples rather than totals bound the
// cost on a busy site, and keep a single client from outweighing the others.
//
// The package is pure, and its types are not safe for concurrent use.
package routestats

import (
	"github.com/supervisord/supervisord/internal/route"
	"github.com/supervisord/supervisord/lbconfig/accesslog"
)

// A report has at most routesPerReport routes of a service, and samplesPerReport samples of each. It has
// as many again with 4xx responses.
const routesPerReport, samplesPerReport = 64, 4

// Sample is one response.
type Sample struct {
	// Instance is an ID. Client and Status are as in accesslog.Attempt.
	Instance string `json:"instance"`
	Client   uint32 `json:"client"`
	Status   int    `json:"status"`
}

// Report maps service name and route to samples. The routes are not redacted.
type Report map[string]map[string][]Sample

// Sampler builds reports. The zero value is empty.
type Sampler struct {
	// OmitsRejections omits 4xx responses, which a leader of an earlier version would count as successes.
	OmitsRejections bool

	// report has the responses other than 4xx. A scanner can fill only rejections.
	report, rejections Report
	route              []byte
}

func isRejection(status int) bool { return status/100 == 4 }

// Add offers an instance's response. An abandoned request shows neither that a route works nor that it fails.
func (s *Sampler) Add(service, instance string, method, uri []byte, a accesslog.Attempt) {
	if a.Status == 0 || (isRejection(a.Status) && s.OmitsRejections) {
		return
	}
	s.route = route.Append(s.route[:0], method, uri)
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
	to.add(service, string(s.route), Sample{Instance: instance, Client: a.Client, Status: a.Status})
}

func (r *Report) add(service, route string, samples ...Sample) {
	if *r == nil {
		*r = Report{}
	}
	if (*r)[service] == nil {
		(*r)[service] = map[string][]Sample{}
	}
	(*r)[service][route] = append((*r)[service][route], samples...)
}

// Take returns the samples since the last call.
func (s *Sampler) Take() Report {
	r := s.report
	for service, routes := range s.rejections {
		for route, samples := range routes {
			r.add(service, route, samples...)
		}
	}
	s.report, s.rejections = nil, nil
	return r
}
