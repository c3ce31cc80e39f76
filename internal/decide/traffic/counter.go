package traffic

import (
	"bytes"
	"cmp"
	"strconv"
	"time"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig/accesslog"
)

// Logs reads nginx's access logs.
type Logs interface {
	// ReadEach returns the attempts since the last call by address, or nil if there is no
	// log. It calls each with every line and the line's last attempt, which is zero if
	// nginx tried no instance.
	ReadEach(each func(line []byte, last accesslog.Attempt)) (map[string]accesslog.Counts, error)
}

// Counter attributes the lines of the access logs to services. It is not safe for
// concurrent use.
type Counter struct {
	Logs    Logs
	Current func() (state.Cluster, <-chan struct{})
	// Routes samples the responses of instances during Read.
	Routes RouteSampler

	// router was built for this state.Cluster.Generation.
	router     Router
	generation uint64
}

// Read returns what nginx has logged since the last call: the attempts by address, and
// the responses to clients as [EncodeTotals] adds them.
func (k *Counter) Read() (map[string]accesslog.Counts, error) {
	var owners map[string]owner
	responses := map[string]*accesslog.Counts{}
	all, err := k.Logs.ReadEach(func(line []byte, last accesslog.Attempt) {
		if owners == nil {
			owners = k.prepare()
		}
		status, err := strconv.Atoi(string(field(line, `,"status":"`)))
		if err != nil {
			if last.Address == "" {
				return // a line in another format
			}
			// Users may edit the format in their main file.
			status = cmp.Or(last.Status, statusClientClosed)
		}
		from, ours := owners[last.Address]
		service := from.service
		if ours {
			k.Routes.Add(service, from.instance, field(line, `,"method":"`), field(line, `,"uri":"`), last)
		}
		// A response from another address came from the status page or a custom location.
		if !ours && (last.Address == "" || last.Unanswered()) {
			service = k.router.OfRequest(string(field(line, `,"remote_addr":"`)), string(field(line, `,"host":"`)), string(field(line, `,"uri":"`)))
		}
		if service == "" {
			return
		}
		if responses[service] == nil {
			responses[service] = &accesslog.Counts{}
		}
		count(responses[service], status, last)
		if status == statusClientClosed && last.Address == "" {
			countHeld(responses[service], line)
		}
	})
	if all != nil {
		totals := make(Totals, len(responses))
		for service, counts := range responses {
			totals[service] = *counts
		}
		EncodeTotals(all, totals)
	}
	return all, err
}

// owner is the service and the ID of the instance at an address.
type owner struct{ service, instance string }

// prepare updates the router, and returns a map from address to owner.
func (k *Counter) prepare() map[string]owner {
	c, _ := k.Current()
	if k.generation != c.Generation() {
		k.router, k.generation = NewRouter(c), c.Generation()
	}
	k.router.domains = c.Domains
	owners := map[string]owner{}
	for i := range c.Instances.Values() {
		if i.Address != "" {
			owners[i.Address] = owner{i.Service, i.ID}
		}
	}
	return owners
}

// statusClientClosed is the status that nginx logs if the client gave up.
const statusClientClosed = 499

// count adds one response. nginx's own responses have no response time, because a flood
// of instant rejections would make a slow service look fast.
func count(c *accesslog.Counts, status int, last accesslog.Attempt) {
	switch class := status/100 - 2; {
	case last.Address != "" && status == statusClientClosed:
		c.Add(accesslog.Attempt{Took: last.Took})
	case last.Address != "":
		c.Add(accesslog.Attempt{Status: status, Took: last.Took})
	case status != statusClientClosed && class >= 0 && class < len(c.Classes):
		c.Requests++
		c.Classes[class]++
		if status >= 500 {
			c.Errors++
		}
	}
}

// countHeld adds a request whose client gave up while nginx held it. Such a request has an attempt without an address.
func countHeld(c *accesslog.Counts, line []byte) {
	waited, err := time.ParseDuration(string(field(line, `,"request_time":"`)) + "s")
	if err == nil && string(field(line, `,"upstream_status":"`)) == "502" {
		c.Add(accesslog.Attempt{Took: waited})
	}
}

// field returns the text between key and the next quotation mark. nginx escapes quotation
// marks in values, so a client cannot forge a key.
func field(line []byte, key string) []byte {
	_, rest, _ := bytes.Cut(line, []byte(key))
	value, _, _ := bytes.Cut(rest, []byte(`"`))
	return value
}
