package kubernetes

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig"
)

// port is a port of a container.
type port struct {
	number   int
	protocol string
}

func portOf(number int, protocol string) port {
	return port{number, strings.ToUpper(cmp.Or(protocol, "tcp"))}
}

// maxRange is the longest range in expose whose ports are listed in a Service.
const maxRange = 100

// ports returns the ports that the file declares for the service.
func (s *service) ports() (all []port) {
	add := func(p port) {
		if p.number > 0 && !slices.Contains(all, p) {
			all = append(all, p)
		}
	}
	if s.Ingress != nil {
		add(portOf(s.Ingress.Port, ""))
	}
	if s.Database != nil {
		add(portOf(s.Database.Port, ""))
	}
	for _, p := range s.Container.Ports {
		add(portOf(int(p.Target), p.Protocol))
	}
	for _, entry := range s.Container.Expose {
		numbers, protocol, _ := strings.Cut(entry, "/")
		first, last, _ := strings.Cut(numbers, "-")
		from, err := strconv.Atoi(first)
		to, err2 := strconv.Atoi(cmp.Or(last, first))
		if err != nil || err2 != nil || to-from >= maxRange {
			s.note("expose", "a Service cannot list a range of more than %d ports", maxRange)
			continue
		}
		for number := from; number <= to; number++ {
			add(portOf(number, protocol))
		}
	}
	return all
}

// containerPorts returns the container's ports. Published ports become host
// ports, which the nodes' firewall protects as the hosts' firewall did.
func (s *service) containerPorts() (all []Object) {
	published := map[port]bool{}
	for _, p := range s.Container.Ports {
		target := portOf(int(p.Target), p.Protocol)
		first, _, _ := strings.Cut(p.Published, "-")
		number, err := strconv.Atoi(first)
		if err != nil || p.Count() != 1 || s.onNetwork("host") {
			s.note("ports", "only a single fixed port can be published on a node; use a Service of type NodePort or LoadBalancer")
			continue
		}
		s.note("ports", "published as a hostPort on the pod's node; consider a Service of type LoadBalancer")
		published[target] = true
		all = append(all, obj("containerPort", target.number, "protocol", target.protocol, "hostPort", number, "hostIP", s.text("ports", p.HostIP)))
	}
	for _, p := range s.ports() {
		if !published[p] {
			all = append(all, obj("containerPort", p.number, "protocol", p.protocol))
		}
	}
	return all
}

// addServices adds a Service for the service's name and for each alias. Without
// declared ports it is headless, so that every port is reachable, as in Docker.
func (s *service) addServices() {
	if s.onNetwork("none") {
		s.note("network_mode", "every pod has a network; deny its traffic with a NetworkPolicy")
	}
	if owner := s.SidecarOf(); owner != "" {
		s.note("network_mode", "pods cannot share a network; move this container into the pod of %s", owner)
		return
	}
	if s.Once() || s.onNetwork("none") {
		return
	}
	var ports []Object
	for _, p := range s.ports() {
		grpc := s.Ingress != nil && s.Ingress.Protocol == lbconfig.ProtocolGRPC && p == portOf(s.Ingress.Port, "")
		ports = append(ports, obj(
			"name", fmt.Sprintf("%s-%d", strings.ToLower(p.protocol), p.number), "port", p.number, "protocol", p.protocol, "appProtocol", when(grpc, "kubernetes.io/h2c"),
		))
	}
	headless := len(ports) == 0 || s.statefulSet() || s.EndpointMode == state.EndpointDNSRR
	spec := obj("spec", obj("clusterIP", when(headless, "None"), "selector", s.labels(), "ports", ports))
	s.add("v1", "Service", s.metadata(), spec)
	if s.Database != nil && s.Database.Standby {
		name := state.ReadOnlyName(s.Name)
		s.note("x-database.standby", "the Service %s leads to the only server, which also accepts writes", label(name))
		s.add("v1", "Service", obj("name", s.names.of(s.Name, name), "labels", s.labels()), spec)
	}
	for _, a := range s.Container.Networks {
		for _, alias := range a.Aliases {
			if alias = s.text("container_name", s.text("networks", alias)); alias == s.Name || s.names[alias] == s.Name {
				continue
			}
			if _, isService := s.Spec.Services[alias]; alias != label(alias) || isService || s.names[alias] != "" {
				s.note("networks", "the alias %s is omitted, because it is taken or is not a valid name for a Service", alias)
				continue
			}
			s.add("v1", "Service", obj("name", s.names.of(s.Name, alias), "labels", s.labels()), spec)
		}
	}
}

func speaksHTTP(in lbconfig.Ingress) bool {
	return in.Protocol != lbconfig.ProtocolFastCGI && in.Protocol != lbconfig.ProtocolUWSGI
}

// addIngress adds the service's Ingress. It uses only standard fields, so that
// it works with any controller.
func (s *service) addIngress() {
	in := s.Ingress
	switch {
	case !s.IsPublic():
		return
	case len(in.Allow) > 0 || in.BasicAuth != "":
		s.note("x-ingress", "no Ingress is written, because it would serve the site without allow and basic_auth; write one with your controller's access control")
		return
	case !speaksHTTP(*in):
		s.note("x-ingress", "no Ingress is written, because the service does not speak HTTP; add a web server to its pod")
		return
	}
	var paths, rules []Object
	for _, prefix := range append(s.texts("x-ingress", in.Paths), when(len(in.Paths) == 0, []string{"/"})...) {
		paths = append(paths, obj("path", prefix, "pathType", "Prefix", "backend", obj("service", obj("name", s.name, "port", obj("number", in.Port)))))
	}
	var hosts []string
	for _, host := range in.Hosts {
		if _, err := netip.ParseAddr(strings.Trim(host, "[]")); err == nil {
			s.note("x-ingress.hosts", "an IP address is omitted, because an Ingress accepts only names")
			continue
		}
		if host = when(host != lbconfig.AnyHost, s.text("x-ingress", strings.ToLower(host))); host != "" {
			hosts = append(hosts, host)
		}
		if strings.HasPrefix(host, "*.") {
			s.note("x-ingress.hosts", "a wildcard in an Ingress matches only one label, and its certificate requires a DNS solver")
		}
		rules = append(rules, obj("host", host, "http", obj("paths", paths)))
	}
	if len(rules) == 0 && len(in.Hosts) > 0 {
		return
	}
	metadata := s.metadata()
	var tls []Object
	if owner := s.siteOwner(); owner.Ingress.TLS != "" {
		secret := s.names.of(owner.Name, owner.Name) + "-tls"
		tls = []Object{obj("hosts", hosts, "secretName", secret)}
		switch in.TLS {
		case lbconfig.TLSAuto:
			metadata = append(metadata, obj("annotations", obj("cert-manager.io/cluster-issuer", s.Issuer))...)
			s.note("x-ingress.tls", "requires cert-manager and the ClusterIssuer %s; enable the redirect to HTTPS in your ingress controller", s.Issuer)
		case lbconfig.TLSManual:
			s.note("x-ingress.tls", "create the Secret %s with kubectl create secret tls", secret)
		}
	}
	s.add("networking.k8s.io/v1", "Ingress", metadata, obj("spec", obj("ingressClassName", s.IngressClass, "tls", tls, "rules", rules)))
}

// siteOwner returns the service whose certificate covers this service's paths.
func (s *service) siteOwner() state.Service {
	if len(s.Ingress.Paths) == 0 {
		return s.Service
	}
	var sites []lbconfig.Site
	for name, other := range s.Spec.Services {
		if other.Ingress != nil {
			sites = append(sites, lbconfig.Site{Service: name, Ingress: *other.Ingress})
		}
	}
	if owner, ok := s.Spec.Services[lbconfig.Within(lbconfig.Site{Ingress: *s.Ingress}, sites)]; ok {
		return owner
	}
	return s.Service
}
