package draft

import (
	"maps"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/project/draft/proxyconf"
)

// grpcPort is the conventional port of gRPC.
const grpcPort = 50051

// otherClients matches the variables of clients that take an http URL, but speak gRPC, use a forward proxy or upgrade
// the connection to another protocol.
var otherClients = regexp.MustCompile(`(?i)grpc|otel|otlp|proxy|docker`)

// call is an address to which a service sends plain HTTP/1.1 requests.
type call struct {
	from string
	to   proxyconf.Address
}

// callsInVariables returns the calls that the URLs in a service's variables reveal. It omits third-party software,
// whose protocols are unknown.
func (c *conversion) callsInVariables(s service) (all []call) {
	env := s.env()
	for _, name := range slices.Sorted(maps.Keys(env)) {
		u, err := url.Parse(env[name])
		if err != nil || (u.Scheme != "http" && u.Scheme != "ws") || otherClients.MatchString(name) {
			continue
		}
		to, _ := c.named(u.Hostname())
		isOwn := to.built.found || backNames.MatchString(to.Name)
		// Without a port in the URL, another variable may have it.
		if port, err := strconv.Atoi(u.Port()); err == nil && isOwn {
			all = append(all, call{s.Name, proxyconf.Address{Host: u.Hostname(), Port: port}})
		}
	}
	return all
}

// mayServeHTTP reports whether a port is plausible for plain HTTP. No instance becomes ready if it does not listen there.
func (s service) mayServeHTTP(port int) bool {
	declared := slices.Concat(s.Container.Expose, s.built.expose)
	for _, p := range s.Container.Ports {
		declared = append(declared, strconv.Itoa(int(p.Target)))
	}
	isDeclared := slices.ContainsFunc(declared, func(text string) bool { return strings.TrimSuffix(text, "/tcp") == strconv.Itoa(port) })
	return port != grpcPort && port != 443 && (isDeclared || len(declared) == 0)
}

// balanceCalls sets x-ingress.internal for the applications that other services are known to call over HTTP.
func (c *conversion) balanceCalls() {
	all := c.calls
	for _, s := range c.services {
		if s.serves() && !c.retired[s.Name] {
			all = append(all, c.callsInVariables(s)...)
		}
	}
	c.balance(slices.DeleteFunc(all, func(k call) bool {
		s, ok := c.named(k.to.Host)
		if !ok || s.Name == k.from || s.role != application || s.Ingress != nil || !s.mayServeHTTP(k.to.Port) {
			return true
		}
		// A service without a stable address may rely on its callers' addresses.
		return !plan.Balanced(c.src.Project.Spec, s.Name)
	}))
}

// balance sets the key for the calls with which the file stays valid. The key does not suit every network, for
// example one with internal: true. Each check reads the entire file, so the calls are tried together first.
func (c *conversion) balance(calls []call) {
	trial := *c
	for _, k := range calls {
		if s, _ := c.named(k.to.Host); trial.setInternal(s, k.to.Port) {
			trial.notef("%s calls %s over HTTP on port %d, so x-ingress.internal balances those requests and avoids instances that fail", k.from, s.Name, k.to.Port)
		}
	}
	switch {
	case len(calls) == 0:
	case trial.err == nil && c.check(trial.Text) == nil:
		c.File = trial.File
	case len(calls) > 1:
		c.balance(calls[:len(calls)/2])
		c.balance(calls[len(calls)/2:])
	}
}

// setInternal adds the key, and reports whether the service lacked it and has no ingress on another port.
func (c *conversion) setInternal(s service, port int) bool {
	at := []string{"services", s.Name, "x-ingress"}
	number := strconv.Itoa(port)
	in := c.get(at...)
	if in == nil {
		c.setOwn(with(with(mapping(), "internal", scalar("true")), "port", scalar(number)), s, "x-ingress")
		return true
	}
	if own := lookup(in, "port"); own == nil || own.Value != number || lookup(in, "internal") != nil {
		return false
	}
	c.set(scalar("true"), append(at, "internal")...)
	return true
}
