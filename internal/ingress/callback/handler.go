package callback

import (
	"fmt"
	"math"
	"net/http"
	"net/url"
	"strconv"

	"github.com/supervisord/supervisord/autoscale"
	"github.com/supervisord/supervisord/internal/cluster/peer"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig"
)

// Handler responds to nginx's queries, and passes other requests to next, which may be nil.
func (g *Gauge) Handler(next http.Handler) http.Handler {
	return Handler(lbconfig.GaugePath, g.respond, next)
}

func (g *Gauge) respond(w http.ResponseWriter, r *http.Request) {
	query := r.URL.Query()
	c, _ := g.Cluster.Current()
	s, known := c.Service(query.Get("service"))
	load, err := parseLoad(query)
	if !known || err != nil {
		http.Error(w, "expected a service and its load", http.StatusBadRequest)
		return
	}
	reading, err := g.collect(r.Context(), c, peer.GaugeQuery{Service: s.Name, Host: g.Host, Load: load})
	if err != nil {
		g.Log.DebugContext(r.Context(), "cannot measure whether a site is full", "service", s.Name, "err", err)
		http.Error(w, "no instance was measured", http.StatusServiceUnavailable)
		return
	}
	if g.isForeign(s.Name, reading) {
		reading.Queued, reading.Full = 0, 0
	}
	fmt.Fprintln(w, describe(reading, declaredWorkers(s)*float64(len(serving(c, s.Name)))))
}

func parseLoad(query url.Values) (load peer.SiteLoad, err error) {
	fields := map[string]*float64{"responses": &load.Responses, "work": &load.Work, "offered": &load.Offered, "open": &load.Open}
	for name, to := range fields {
		*to, err = strconv.ParseFloat(query.Get(name), 64)
		if err != nil || math.IsNaN(*to) || math.IsInf(*to, 0) || *to < 0 {
			return load, fmt.Errorf("%s is not a rate or count", name)
		}
	}
	return load, nil
}

// declaredWorkers returns the requests that an instance serves at a time according to in_flight, or 0.
func declaredWorkers(s state.Service) float64 {
	if s.Autoscale == nil {
		return 0
	}
	return s.Autoscale.Bands[autoscale.InFlight].Above
}

// describe returns the measurement that evidence.lua reads. A site is full if most of its instances are.
func describe(r peer.GaugeReading, workers float64) string {
	full := "no"
	switch {
	case r.Queued > r.Instances/2:
		full = "queue"
	case r.Full > r.Instances/2:
		full = "cpu"
	}
	var busy, offered float64
	if workers > 0 {
		busy, offered = r.Load.Work/workers, r.Load.Offered/workers
	}
	return fmt.Sprintf("full=%s responses=%.3f busy=%.3f offered=%.3f", full, r.Load.Responses, busy, offered)
}
