package balance

import (
	"cmp"
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"time"
	"unicode"

	"github.com/supervisord/supervisord/internal/base/text"
	"github.com/supervisord/supervisord/internal/decide/traffic"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig/accesslog"
)

// line is an nginx log line formatted for display.
type line struct {
	// at is zero if the line has no timestamp.
	at time.Time
	// text is empty if the line cannot be parsed.
	text string
	// service is the service that the request was for, if any.
	service string
}

// logFormat parses and formats the lines of a log.
type logFormat struct {
	// errors is set for the error log.
	errors bool
	router traffic.Router
	// names maps an address to the instance that has it, and since when.
	names map[string]named
	// created maps the sites of side projects to the time at which the project was created.
	created map[string]time.Time
	// routes may be nil.
	routes Routes
}

type named struct {
	name  string
	since time.Time
}

func formOf(c state.Cluster, routes Routes, errors bool) logFormat {
	f := logFormat{errors: errors, routes: routes, names: map[string]named{}, created: map[string]time.Time{}}
	for name, s := range c.Services() {
		if s.Ingress != nil {
			if p, ok := c.Projects.Get(s.Project); ok {
				f.created[name] = p.Created.Truncate(time.Second)
			}
		}
	}
	f.router = traffic.NewRouter(c)
	for i := range c.Instances.Values() {
		if i.Address != "" {
			f.names[i.Address] = named{i.Name, i.PlacedAt}
		}
	}
	return f
}

func (f logFormat) read(text []byte) line {
	if f.errors {
		return f.readError(string(text))
	}
	e, ok := accesslog.Read(text)
	if !ok {
		return line{}
	}
	var asked []string
	for _, address := range e.Addresses() {
		if f.routes != nil {
			address = f.routes.PublishedAt(address, e.Time)
		}
		// Another instance may have had the address before.
		if i, ok := f.names[address]; ok && !e.Time.Before(i.since) {
			address = i.name
		}
		asked = append(asked, address)
	}
	return line{at: e.Time, service: f.serviceAt(e.Client, e.Host, e.URI, e.Time), text: printable(fmt.Sprintf(
		"%s %s%s %d level=%s time=%s client=%s instance=%s request_id=%s%s",
		cmp.Or(e.Method, "-"), e.Host, e.URI, e.Status, level(e.Status), e.Took, e.Client, cmp.Or(strings.Join(asked, ","), "-"), e.RequestID,
		limitOf(e),
	))}
}

// limitOf returns a field with the key of the limit that a request has exceeded, or "".
func limitOf(e accesslog.Entry) string {
	switch isForwarded := e.Upstream != ""; {
	case e.Status == http.StatusRequestEntityTooLarge && !isForwarded:
		return " limit=x-ingress.max_body"
	case e.Status == http.StatusRequestURITooLong && !isForwarded:
		return " limit=x-supervisor.nginx.max_request_headers"
	}
	return ""
}

// serviceAt returns the service of a request. It returns "" for a request that is older than the
// service's project, because another project had the hostname then.
func (f logFormat) serviceAt(client, host, uri string, at time.Time) string {
	if service := f.router.OfRequest(client, host, uri); !at.Before(f.created[service]) {
		return service
	}
	return ""
}

// level returns the conventional log level for a response status.
func level(status int) string {
	switch {
	case status >= 500:
		return "error"
	case status >= 400:
		return "warn"
	}
	return "info"
}

// errorTime is the layout of timestamps in nginx's error log, which uses local
// time.
const errorTime = "2006/01/02 15:04:05"

// errorAt returns the timestamp of an error log line, or the zero time if it
// has none.
func errorAt(text string) time.Time {
	if len(text) > len(errorTime) {
		if at, err := time.ParseInLocation(errorTime, text[:len(errorTime)], time.Local); err == nil {
			return at
		}
	}
	return time.Time{}
}

// errorRequest matches the request that an error refers to, and errorClient its client.
var (
	errorRequest = regexp.MustCompile(`, request: "[A-Z]+ ([^ "]*).*, host: "([^":]*)`)
	errorClient  = regexp.MustCompile(`, client: ([^,]*)|$`)
)

func (f logFormat) readError(text string) line {
	l := line{at: errorAt(text), text: printable(text)}
	if !l.at.IsZero() {
		l.text = printable(text[len(errorTime)+1:])
	}
	l.text += limitOfError(text)
	if m := errorRequest.FindStringSubmatch(text); m != nil {
		l.service = f.serviceAt(errorClient.FindStringSubmatch(text)[1], m[2], m[1], l.at)
	}
	return l
}

// limitOfError is limitOf for a line of the error log.
func limitOfError(text string) string {
	// The rest of the line is the client's input.
	message, _, _ := strings.Cut(text, ", client: ")
	switch isTimeout := strings.Contains(message, "upstream timed out"); {
	case strings.Contains(message, "client intended to send too large"):
		return " limit=x-ingress.max_body"
	case strings.Contains(message, "upstream sent too big header"):
		return " limit=x-ingress.max_response_headers"
	case isTimeout && strings.Contains(message, "while connecting"):
		return " limit=x-ingress.timeouts.connect"
	case isTimeout && strings.Contains(message, "while sending"):
		return " limit=x-ingress.timeouts.send"
	case isTimeout && strings.Contains(message, "while reading"):
		return " limit=x-ingress.timeouts.read"
	}
	return ""
}

// printable replaces non-printable characters, so that client input cannot
// control a terminal.
func printable(content string) string { return text.Printable(content, unicode.ReplacementChar) }
