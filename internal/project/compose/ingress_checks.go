package compose

import (
	"net"
	"slices"
	"strconv"

	"github.com/supervisord/supervisord/internal/state"
)

// checkCache rejects a cache that would serve one user's pages to others.
func (b *builder) checkCache(p place, s state.Service) {
	for n, rule := range s.Ingress.Static {
		if rule.Path == "/" && rule.IgnoreCookies {
			b.path(p.child("static", index(n), "ignore_cookies"), "with the path /, one user's pages would be served to others",
				"no ignore_cookies, or only paths that are the same for all users, such as /assets/")
		}
	}
}

// checkNginxPorts rejects a published port on which nginx listens.
func (b *builder) checkNginxPorts(spec state.Spec) {
	served := false
	for _, s := range spec.Services {
		served = served || s.IsPublic()
	}
	listens := slices.Concat(spec.Nginx.Listen, spec.Nginx.ListenTLS)
	if len(spec.Nginx.Listen) == 0 {
		listens = append(listens, "80")
	}
	for _, name := range b.serviceNames() {
		for _, port := range spec.Services[name].Container.Ports {
			if served && port.Protocol != "udp" && slices.ContainsFunc(listens, func(l string) bool { return listensOn(l, port.HostIP, port.Published) }) {
				b.path(b.portPath(place{"services", name, "ports"}, port), "nginx listens on port "+port.Published+" for x-ingress",
					"another host port, or other ports in x-supervisor.nginx.listen")
			}
		}
	}
}

// listensOn reports whether an entry of x-supervisor.nginx.listen takes a port on an address, which is "" for all.
func listensOn(listen, ip, port string) bool {
	if _, err := strconv.Atoi(listen); err == nil {
		listen = ":" + listen
	}
	host, own, err := net.SplitHostPort(listen)
	isAll := func(address string) bool { return slices.Contains([]string{"", "*", "0.0.0.0", "::"}, address) }
	return err == nil && own == port && (isAll(host) || isAll(ip) || host == ip)
}
