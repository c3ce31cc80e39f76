package balance

import (
	"cmp"
	"time"

	"github.com/supervisord/supervisord/internal/decide/traffic"
	"github.com/supervisord/supervisord/lbconfig/accesslog"
)

// PublishedAt returns the published address of the instance that had a container address
// at a time in the access log. It returns other addresses unchanged.
func (r *DirectRoutes) PublishedAt(address string, at time.Time) string {
	r.mu.Lock()
	defer r.mu.Unlock()
	if known, ok := r.byAddress[address]; ok && !at.Before(known.started.Truncate(time.Second)) {
		return known.Published
	}
	return address
}

// published maps container addresses to published addresses.
func (r *DirectRoutes) published() map[string]string {
	r.mu.Lock()
	defer r.mu.Unlock()
	all := make(map[string]string, len(r.byAddress))
	for address, known := range r.byAddress {
		all[address] = known.Published
	}
	return all
}

// DirectTraffic reports the requests to instances under their published addresses, whichever
// way nginx sent them.
type DirectTraffic struct {
	Routes *DirectRoutes
	Logs   traffic.Logs
	// Sockets counts the connections that await a response, by remote address.
	Sockets func(ipv6 bool) (map[string]int, error)
}

// ReadEach implements traffic.Logs.
func (t DirectTraffic) ReadEach(each func(line []byte, last accesslog.Attempt)) (map[string]accesslog.Counts, error) {
	published := t.Routes.published()
	all, err := t.Logs.ReadEach(func(line []byte, last accesslog.Attempt) {
		last.Address = cmp.Or(published[last.Address], last.Address)
		each(line, last)
	})
	for from, to := range published {
		if counts, ok := all[from]; ok {
			counts.Merge(all[to])
			all[to] = counts
			delete(all, from)
		}
	}
	return all, err
}

// InFlight counts the requests that await a response.
func (t DirectTraffic) InFlight(ipv6 bool) (map[string]int, error) {
	all, err := t.Sockets(ipv6)
	for from, to := range t.Routes.published() {
		if n, ok := all[from]; ok {
			// A request through the userland proxy has a connection to each address.
			all[to] = max(all[to], n)
			delete(all, from)
		}
	}
	return all, err
}
