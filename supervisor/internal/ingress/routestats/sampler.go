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

// A report has at most routesPerReport routes of a service, and samplesPerReport samples of each.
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
	report Report
	route  []byte
}

// Add offers an instance's response. An abandoned request or a 4xx response shows neither that a route
// works nor that it fails, so the paths that a scanner guesses take no space.
func (s *Sampler) Add(service, instance string, method, uri []byte, a accesslog.Attempt) {
	if a.Status == 0 || a.Status/100 == 4 {
		return
	}
	s.route = route.Append(s.route[:0], method, uri)
	routes := s.report[service]
	samples, known := routes[string(s.route)]
	if len(samples) == samplesPerReport || (!known && len(routes) == routesPerReport) {
		return
	}
	for _, earlier := range samples {
		if earlier.Client == a.Client && earlier.Instance == instance {
			return
		}
	}
	if s.report == nil {
		s.report = Report{}
	}
	if routes == nil {
		routes = map[string][]Sample{}
		s.report[service] = routes
	}
	routes[string(s.route)] = append(samples, Sample{Instance: instance, Client: a.Client, Status: a.Status})
}

// Take returns the samples since the last call.
func (s *Sampler) Take() Report {
	r := s.report
	s.report = nil
	return r
}
