package statuspage

import (
	"bytes"
	"cmp"
	"context"
	_ "embed"
	"fmt"
	"html/template"
	"log/slog"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/cluster/follow"
	"github.com/supervisord/supervisord/internal/state"
)

// Days is the number of days that the page shows. Outages go back only as far
// as the recorded events.
const Days = 30

// History provides the recorded data.
type History interface {
	Recorded(ctx context.Context, q exchange.RecordedQuery) (exchange.Recorded, error)
}

// Page is the HTTP handler for the status page. It must not be copied.
type Page struct {
	Cluster follow.Cluster
	History History
	// Now is the clock.
	Now func() time.Time
	Log *slog.Logger

	mu sync.Mutex
	// past caches the uptime of completed days, which never changes, by date
	// and service.
	past map[string]day
	// recent caches the history read at recentAt, because the page is public
	// and may be requested often.
	recent   recorded
	recentAt time.Time
}

// recorded is the data read from the history.
type recorded struct {
	// revision is the spec revision that the data was read for.
	revision uint64
	days     map[string][]day
	events   []state.Event
}

// freshFor is how long historical data is cached. The current status is never
// cached.
const freshFor = time.Minute

// ServeHTTP serves the page at "/" and badges at "/badge/NAME.svg".
func (p *Page) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	c, _ := p.Cluster.Current()
	if c.Spec.StatusPage == nil || (r.Method != http.MethodGet && r.Method != http.MethodHead) {
		http.NotFound(w, r)
		return
	}
	if name, isBadge := strings.CutPrefix(r.URL.Path, "/badge/"); isBadge {
		name, isSVG := strings.CutSuffix(name, ".svg")
		if s, ok := badges(c.Spec.StatusPage.Services)[name]; ok && isSVG {
			p.show(w, r, "image/svg+xml", "badge", badgeOf(s.Name, statusOf(c, s.Service)))
			return
		}
	}
	if r.URL.Path != "/" {
		http.NotFound(w, r)
		return
	}
	p.show(w, r, "text/html; charset=utf-8", "page", p.report(r.Context(), c))
}

func (p *Page) report(ctx context.Context, c state.Cluster) report {
	past := p.loadHistory(ctx, c)
	out := report{Title: cmp.Or(c.Spec.StatusPage.Title, "Status"), At: p.Now().UTC(), Outages: outages(c, past.events)}
	for _, s := range c.Spec.StatusPage.Services {
		days := withOutages(past.days[s.Service], s.Name, out.Outages, out.At)
		out.Services = append(out.Services, service{Name: s.Name, Now: statusOf(c, s.Service), Days: days, Uptime: uptime(days)})
	}
	out.All = worst(out.Services)
	return out
}

// loadHistory returns the history, from the cache if it is fresh. If part of it cannot
// be read, the page shows the rest.
func (p *Page) loadHistory(ctx context.Context, c state.Cluster) recorded {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := p.Now().UTC()
	if now.Sub(p.recentAt) < freshFor && p.recent.revision == c.Spec.Revision {
		return p.recent
	}
	out := recorded{revision: c.Spec.Revision, days: map[string][]day{}}
	if p.past == nil {
		p.past = map[string]day{}
	}
	today := now.Truncate(24 * time.Hour)
	for n := range Days {
		date := today.AddDate(0, 0, n+1-Days)
		for _, s := range c.Spec.StatusPage.Services {
			key := date.Format(time.DateOnly) + " " + s.Service
			d, known := p.past[key]
			if !known {
				if d, known = p.read(ctx, s.Service, date); known && date.Before(today) {
					p.past[key] = d
				}
			}
			out.days[s.Service] = append(out.days[s.Service], d)
		}
	}
	events, err := p.History.Recorded(ctx, exchange.RecordedQuery{From: today.AddDate(0, 0, 1-Days), Step: 24 * time.Hour, Steps: Days})
	p.failed(ctx, err)
	out.events = events.Events
	if ctx.Err() == nil {
		p.recent = out
		p.recentAt = now
	}
	return out
}

// read returns a service's record of a day. It returns false if the history cannot be read.
func (p *Page) read(ctx context.Context, service string, date time.Time) (day, bool) {
	q := exchange.RecordedQuery{From: date, Step: time.Minute, Steps: 24 * 60, Subjects: []exchange.Subject{{Kind: exchange.OfService, Name: service}}}
	found, err := p.History.Recorded(ctx, q)
	p.failed(ctx, err)
	if err != nil || len(found.Subjects) != 1 {
		return day{Date: date}, false
	}
	return dayOf(date, found.Subjects[0]), true
}

func (p *Page) failed(ctx context.Context, err error) {
	if err != nil && ctx.Err() == nil {
		p.Log.WarnContext(ctx, "some history is missing from the status page", "err", err)
	}
}

//go:embed page.html
var page string

// badge is the data for an SVG badge. The widths are estimated, because SVG has
// no automatic layout.
type badge struct {
	Name              string
	Now               serviceStatus
	Left, Right, Wide int
	Colour            string
}

func badgeOf(name string, now serviceStatus) badge {
	width := func(text string) int { return 7*len([]rune(text)) + 14 }
	b := badge{Name: name, Now: now, Left: width(name), Right: width(string(now)), Colour: colors()[now]}
	b.Wide = b.Left + b.Right
	return b
}

// colors returns background colors with enough contrast for white text.
func colors() map[serviceStatus]string {
	return map[serviceStatus]string{operational: "#18794e", degraded: "#95610a", down: "#c02636", maintenance: "#5a6472"}
}

func templates() (*template.Template, error) {
	return template.New("status").Funcs(template.FuncMap{
		"percent": func(share float64) string {
			if share < 0 {
				return "no data"
			}
			// Round down, so that only perfect uptime shows as 100%.
			return fmt.Sprintf("%.2f%%", float64(int(share*10000))/100)
		},
		"class": func(share float64) string {
			switch {
			case share < 0:
				return "unknown"
			case share < .98:
				return "down"
			case share < 1:
				return "degraded"
			}
			return "operational"
		},
		"date":           func(t time.Time) string { return t.UTC().Format("2 January 2006") },
		"clock":          func(t time.Time) string { return t.UTC().Format("2 January 2006, 15:04 UTC") },
		"outageDuration": outageDuration,
	}).Parse(page)
}

// show renders a template. The response may be embedded in other pages, as
// badges are, and may not run scripts or load external content.
func (p *Page) show(w http.ResponseWriter, r *http.Request, kind, name string, data any) {
	var out bytes.Buffer
	t, err := templates()
	if err == nil {
		err = t.ExecuteTemplate(&out, name, data)
	}
	if err != nil {
		p.Log.ErrorContext(r.Context(), "cannot render the status page", "err", err)
		http.Error(w, "status is unavailable", http.StatusInternalServerError)
		return
	}
	h := w.Header()
	h.Set("Content-Type", kind)
	h.Set("Cache-Control", "public, max-age=15")
	h.Set("Content-Security-Policy", "default-src 'none'; style-src 'unsafe-inline'; img-src 'self'")
	// A write error means that the client has disconnected.
	_, _ = w.Write(out.Bytes())
}
