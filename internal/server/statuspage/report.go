package statuspage

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/decide/problems"
	"github.com/supervisord/supervisord/internal/decide/traffic"
	"github.com/supervisord/supervisord/internal/state"
)

// serviceStatus is a service's public status.
type serviceStatus string

// The statuses.
const (
	operational serviceStatus = "operational"
	degraded    serviceStatus = "degraded"
	down        serviceStatus = "down"
	maintenance serviceStatus = "maintenance"
)

// report is the data that the page shows.
type report struct {
	Title string
	// All is the worst status of any service.
	All      serviceStatus
	Services []service
	Outages  []outage
	At       time.Time
}

// service is a service on the page.
type service struct {
	Name string
	Now  serviceStatus
	// Days lists the recent days, oldest first.
	Days []day
	// Uptime covers all days. It is negative if there is no data.
	Uptime float64
}

// day is a service's record of one day.
type day struct {
	Date time.Time
	// known is the time for which there is data, and down is the part of it without a
	// serving instance.
	known, down time.Duration
}

// Uptime returns the fraction of the day that the service was up, or a negative value if
// there is no data.
func (d day) Uptime() float64 { return uptime([]day{d}) }

// outage is a period during which a service was down. Until is zero while it
// lasts.
type outage struct {
	Name        string
	From, Until time.Time
}

// statusOf returns a service's status as clients experience it.
func statusOf(c state.Cluster, name string) serviceStatus {
	s := c.Spec.Services[name]
	scale, _ := c.Scales.Get(name)
	if (scale.Wanted() == 0 && !c.Asleep(name)) || (s.Ingress != nil && s.Ingress.Maintenance.On) {
		return maintenance
	}
	if run, _ := c.Jobs.Get(name); s.Once() && run.State == state.JobFailed {
		return down
	} else if s.Once() {
		return operational
	}
	_, failing := state.Failing(c, name, c.Time)
	raised := func(key problems.Key) bool {
		_, is := c.Alerts.Get(state.Alert{Key: string(key), Subject: "service " + name}.ID())
		return is
	}
	switch {
	case c.HoldsRequests(name) && !c.WakeFailed(name) && !raised(problems.ServiceDown):
		return operational
	// Check the alert too, because a crash-looping service is briefly ready.
	case c.Working(name) == 0, failing && raised(problems.ServiceDown):
		return down
	case raised(problems.ErrorRatio), raised(problems.Latency), raised(problems.SiteRejected):
		return degraded
	}
	return operational
}

// worst returns the most severe status of the services.
func worst(all []service) serviceStatus {
	for _, one := range []serviceStatus{down, degraded, maintenance} {
		if slices.ContainsFunc(all, func(s service) bool { return s.Now == one }) {
			return one
		}
	}
	return operational
}

// dayOf returns the record of a day from its recording at one-minute resolution.
func dayOf(date time.Time, r exchange.Recording) day {
	at := func(c exchange.Column, n int) exchange.Figure {
		if n < len(r.Columns[c]) {
			return r.Columns[c][n]
		}
		return exchange.Unknown()
	}
	d := day{Date: date}
	// Earlier versions recorded only the ready instances. A first start is not an outage.
	starting := false
	for n, ready := range r.Columns[exchange.ColumnReady] {
		up := at(traffic.ColumnUp, n)
		starting = starting || !ready.Known()
		switch {
		case at(traffic.ColumnServing, n).Known():
			starting = false
		case !ready.Known(), starting && ready == 0, at(exchange.ColumnWanted, n) == 0:
		case starting:
			starting = false
			up = 1
		default:
			up = min(1, ready)
		}
		if up.Known() {
			d.known += time.Minute
			d.down += time.Duration(float64(1-up) * float64(time.Minute))
		}
	}
	return d
}

// withOutages returns the days with at least as much downtime as the service's outages
// have, so that the page cannot list an incident below a perfect record.
func withOutages(days []day, name string, all []outage, now time.Time) []day {
	days = slices.Clone(days)
	for n, d := range days {
		var listed time.Duration
		for _, o := range all {
			from := max(0, o.From.Sub(d.Date))
			until := min(24*time.Hour, cmp.Or(o.Until, now).Sub(d.Date))
			if o.Name == name && from < until {
				listed += until - from
			}
		}
		days[n].down = max(d.down, listed)
		days[n].known = max(d.known, days[n].down)
	}
	return days
}

// uptime returns the fraction of the known time in which a service was up, or a negative
// value if there is no data.
func uptime(days []day) float64 {
	var known, down time.Duration
	for _, d := range days {
		known = known + d.known
		down = down + d.down
	}
	if known == 0 {
		return -1
	}
	return 1 - float64(down)/float64(known)
}

// outages returns the outages of the page's services, newest first.
func outages(c state.Cluster, events []state.Event) []outage {
	names := map[string]string{}
	for _, s := range c.Spec.StatusPage.Services {
		names["service "+s.Service] = s.Name
	}
	var all []outage
	of := func(a state.Alert) bool {
		return a.Key == string(problems.ServiceDown) && names[a.Subject] != "" && !a.FirstStart
	}
	var last uint64
	for _, e := range events {
		last = max(last, e.Seq)
	}
	// The recorded events are cached, so the newest come from the state.
	for _, e := range slices.Concat(events, c.EventsAfter(last)) {
		if e.Kind != state.EventProblemCleared || e.Alert == nil || !of(*e.Alert) {
			continue
		}
		o := outage{names[e.Alert.Subject], e.Alert.Since, e.At}
		if e.Duration > 0 {
			// The alert was cleared some time after the service recovered.
			o.Until = o.From.Add(e.Duration)
		}
		all = append(all, o)
	}
	for a := range c.Alerts.Values() {
		if of(a) {
			all = append(all, outage{Name: names[a.Subject], From: a.Since})
		}
	}
	slices.SortStableFunc(all, func(a, b outage) int { return b.From.Compare(a.From) })
	return all
}

// badges maps the name in a badge's URL to its service: "Shop API" becomes shop-api. If
// names collide, the later ones get -2, -3 and so on.
func badges(services []state.PublicService) map[string]state.PublicService {
	slug := func(name string, keep func(rune) bool) string {
		return strings.Join(strings.FieldsFunc(strings.ToLower(name), func(r rune) bool { return !keep(r) }), "-")
	}
	all := map[string]state.PublicService{}
	for _, s := range services {
		base := cmp.Or(slug(s.Name, func(r rune) bool { return unicode.In(r, unicode.Letter, unicode.Mark, unicode.Digit) }), "service")
		name := base
		for n := 2; all[name].Service != ""; n++ {
			name = fmt.Sprintf("%s-%d", base, n)
		}
		all[name] = s
	}
	for _, s := range services {
		// Earlier versions dropped all but ASCII letters and digits, and such URLs are in use.
		former := slug(s.Name, func(r rune) bool { return (r >= 'a' && r <= 'z') || (r >= '0' && r <= '9') })
		if all[former].Service == "" {
			all[former] = s
		}
	}
	return all
}

// outageDuration formats the duration of an outage.
func outageDuration(from, until time.Time) string {
	minutes := int(until.Sub(from).Round(time.Minute).Minutes())
	switch {
	case until.Sub(from) < time.Minute:
		return "less than a minute"
	case minutes == 1:
		return "1 minute"
	case minutes < 120:
		return fmt.Sprintf("%d minutes", minutes)
	}
	return fmt.Sprintf("%.1f hours", float64(minutes)/60)
}
