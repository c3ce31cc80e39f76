package draft

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"maps"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/supervisord/supervisord/internal/project/compose"
	"github.com/supervisord/supervisord/internal/project/draft/proxyconf"
	"github.com/supervisord/supervisord/internal/state"
)

// ownProxy is the reverse proxy that a project already has.
type ownProxy struct {
	// service has no name if the proxy runs outside the project.
	service
	config proxyconf.Config
	// known reports whether the configuration was found, and watches whether the
	// proxy finds containers through Docker's API.
	known, watches bool
	// behind lists the applications that receive requests from the proxy.
	behind []service
}

func (p ownProxy) title() string { return cmp.Or(p.Name, "the proxy outside this file") }

// named returns the service that a name on the project's networks refers to.
func (c *conversion) named(host string) (service, bool) {
	found := filter(c.services, func(s service) bool {
		return s.Name == host || slices.ContainsFunc(s.Container.Networks, func(a state.Attachment) bool { return slices.Contains(a.Aliases, host) })
	})
	if len(found) != 1 {
		return service{}, false
	}
	return found[0], true
}

// upstreams returns the applications that a proxy's configuration refers to.
func (c *conversion) upstreams(p ownProxy) []service {
	return filter(c.services, func(s service) bool {
		return s.serves() && !s.is(p.service) && slices.ContainsFunc(p.config.Upstreams, func(a proxyconf.Address) bool {
			to, ok := c.named(a.Host)
			return ok && to.is(s)
		})
	})
}

// inspect reads a proxy's configuration. Without it, the applications are those
// that the proxy depends on or that look like a backend.
func (c *conversion) inspect(s service) ownProxy {
	p := ownProxy{service: s}
	if p.config, p.known = (disk{c.src.Options.FS}).proxyConfig(s); p.known {
		p.behind = c.upstreams(p)
		return p
	}
	p.config = proxyconf.Config{TLS: slices.ContainsFunc(s.open(), isHTTPS)}
	if frontNames.MatchString(s.Name) && !proxyWords.MatchString(s.Name) && !proxyNames.MatchString(s.Name) {
		return p
	}
	p.behind = filter(c.services, func(app service) bool {
		backend := backNames.MatchString(app.Name)
		internalBackend := backend && len(app.open()) == 0
		mayBeUpstream := (backend || app.port() != 0) && (s.dependsOn(app) || len(s.DependsOn) == 0)
		return app.serves() && !app.is(s) && (internalBackend || mayBeUpstream)
	})
	return p
}

var watcherWords = product(`traefik nginx-proxy`)

// discover returns the proxy that services configure with labels or variables.
func (c *conversion) discover() (ownProxy, bool) {
	p := ownProxy{known: true, watches: true}
	var all []proxyconf.Service
	for _, s := range c.services {
		all = append(all, proxyconf.Service{Name: s.Name, Labels: s.Container.Labels, Env: s.env(), Command: s.Container.Command})
		if s.role != proxy || !s.publishes("80", "443") {
			continue
		}
		if !watcherWords.MatchString(imageName(s.Container.Image) + " " + s.built.from) {
			// Another proxy receives the requests, so the labels are unused.
			return p, false
		}
		p.service = s
	}
	p.config = proxyconf.Discovered(all)
	for _, m := range p.Container.Mounts {
		configuresTraefik := strings.Contains(m.Target, "traefik.") || strings.HasPrefix(m.Target, "/etc/traefik")
		if m.Type == "bind" && ((isProxyPath(m.Target) && !strings.Contains(m.Target, "cert")) || configuresTraefik) {
			p.config.Obstacles = append(p.config.Obstacles, "the settings in "+m.Target)
		}
	}
	p.config.TLS = p.config.TLS || p.publishes("443")
	p.behind = c.upstreams(p)
	return p, len(p.behind) > 0
}

// throughProxy converts a project that has a reverse proxy. A proxy that speaks
// plain HTTP goes behind the ingress and keeps its routes. A proxy that
// terminates TLS or watches Docker is replaced if the ingress can do the same,
// and otherwise stays as it is.
func (c *conversion) throughProxy(p ownProxy) error {
	if app := filter(p.behind, func(s service) bool { return s.Name == c.Service || len(p.behind) == 1 }); len(app) > 0 {
		c.setImage(app[0])
	} else if len(p.behind) == 0 || (p.Name == c.Service && p.Name != "") {
		c.setImage(p.service)
	} else if c.Image != "" {
		return fmt.Errorf("--image can be for any of %s: specify one with --service", names(p.behind))
	}
	if !p.watches && (!p.config.TLS || !slices.ContainsFunc(p.open(), isHTTPS) || c.Port != 0) {
		if len(p.config.ByAddress) == 0 || c.Port != 0 {
			return c.keep(p)
		}
		c.leave(p, fmt.Errorf("behind the ingress, its rules for client addresses (%s) would see one address for all clients: take the address from X-Forwarded-For (in nginx, with set_real_ip_from and real_ip_header), and run this command again",
			strings.Join(p.config.ByAddress, ", ")))
		return nil
	}
	trial := *c
	trial.Notes = slices.Clone(c.Notes)
	trial.done = maps.Clone(c.done)
	if err := trial.replace(p); err != nil {
		c.leave(p, err)
		return nil
	}
	*c = trial
	return nil
}

// keep puts a proxy behind the ingress and scales the applications behind it.
func (c *conversion) keep(p ownProxy) error {
	in := site{port: cmp.Or(c.Port, p.port()), maxBody: p.config.MaxBody, readTimeout: p.config.ReadTimeout}
	if c.Host != "" {
		in.hosts = []string{c.Host}
	}
	if err := c.reachable(p.service, in.port); err != nil {
		return err
	}
	if slices.ContainsFunc(p.open(), isHTTPS) {
		c.actionf("HTTPS is off: %s published port 443, but now receives only plain HTTP; to turn HTTPS on, set x-ingress.tls", p.Name)
	}
	s := c.unpublish(p.service, in.port)
	if len(p.behind) == 0 && ((p.known && len(p.config.Upstreams) == 0) || frontNames.MatchString(p.Name)) {
		// The service is a web server with the site's files.
		c.scale(s)
	} else {
		c.done[p.Name] = true
		c.notef("%s keeps its routes and runs behind the ingress, so it sees the client's address only in X-Forwarded-For and X-Real-IP", p.Name)
		c.scaleBehind(p)
	}
	c.publish(s, in, "")
	return nil
}

// scaleBehind scales the applications of a proxy that stays.
func (c *conversion) scaleBehind(p ownProxy) {
	switch {
	case len(p.behind) > 0 && p.known:
	case p.known && len(p.config.Upstreams) == 0:
		c.notef("%s serves the site's files itself and has host ports, so it runs as a single instance: to scale it, make it serve plain HTTP and run this command again", p.Name)
	case p.known:
		c.notef("nothing scales, because %s sends requests to %s, which is not an application in this file: add x-autoscale to the application", p.title(), p.config.Upstreams[0].Host)
	case len(p.behind) == 0:
		c.notef("nothing scales, because the configuration of %s was not found: add x-autoscale to the application behind it", p.Name)
	default:
		c.notef("the configuration of %s was not found, so it is assumed to send requests to %s and to have no rules for client addresses", p.Name, names(p.behind))
	}
	for _, s := range p.behind {
		port := s.port()
		for _, a := range p.config.Upstreams {
			if to, ok := c.named(a.Host); ok && to.is(s) && a.Port != 0 {
				port = a.Port
			}
		}
		c.scale(c.unpublish(s, port))
	}
	for _, to := range p.config.HTTP {
		c.calls = append(c.calls, call{p.Name, to})
	}
}

// leave lets a proxy keep its host ports, and scales the applications behind it.
func (c *conversion) leave(p ownProxy, why error) {
	c.done[p.Name] = true
	c.notef("%s keeps receiving requests directly, and the site has no x-ingress.hosts, because %v", p.title(), why)
	c.note("without x-ingress.hosts, supervisord does not manage the site's certificates: to use that key, move the proxy's routes there and remove the proxy")
	if len(c.src.Project.Spec.Nginx.Listen) == 0 && (p.Name == "" || p.publishes("80")) {
		port := 8480
		for slices.ContainsFunc(c.services, func(s service) bool {
			return slices.ContainsFunc(s.Container.Ports, func(p state.Port) bool { return p.Published == strconv.Itoa(port) })
		}) {
			port++
		}
		c.set(quotedList([]string{"127.0.0.1:" + strconv.Itoa(port)}), "x-supervisor", "nginx", "listen")
		c.notef("supervisord's nginx listens on 127.0.0.1:%d instead of port 80", port)
	}
	c.scaleBehind(p)
}

var companionWords = product(`certbot acme-companion letsencrypt`)

// replace moves a proxy's routes to x-ingress and disables the proxy. The error
// is the reason why that would change the site.
func (c *conversion) replace(p ownProxy) error {
	sites, err := c.translate(p)
	if err != nil {
		return err
	}
	retired := filter(c.services, func(s service) bool {
		return s.is(p.service) || (s.role == tool && companionWords.MatchString(s.Name+" "+s.Container.Image))
	})
	c.retired = map[string]bool{}
	for _, s := range retired {
		c.done[s.Name] = true
		c.retired[s.Name] = true
		c.set(quotedList([]string{"replaced"}), "services", s.Name, "profiles")
	}
	if len(retired) > 0 {
		c.notef("x-ingress replaces %s, which the profile \"replaced\" disables: stop any running container that has port 80 or 443 before you start the file", names(retired))
	} else {
		c.note("x-ingress replaces the routes that a proxy outside this file read from labels or variables: stop that proxy, or change x-supervisor.nginx.listen")
	}
	if len(p.config.Dropped) > 0 {
		c.notef("these settings of the proxy were not carried over: %s", strings.Join(p.config.Dropped, ", "))
	}
	for _, s := range p.behind {
		if in, ok := sites[s.Name]; ok {
			c.scale(c.unpublish(s, in.port))
			c.publish(s, in, p.config.Email)
		}
	}
	if c.err != nil {
		return c.err
	}
	if problem, ok := errors.AsType[*compose.Error](c.check(c.Text)); ok {
		return fmt.Errorf("the file would be invalid without it (%s: %s)", problem.Key, problem.Problem)
	}
	return nil
}

// translate returns the x-ingress of each service behind a proxy.
func (c *conversion) translate(p ownProxy) (map[string]site, error) {
	switch obstacles := p.config.Obstacles; {
	case !p.known:
		return nil, errors.New("it terminates TLS and its configuration was not found")
	case len(obstacles) > 0:
		return nil, fmt.Errorf("these of its settings cannot be translated: %s", strings.Join(obstacles[:min(len(obstacles), 6)], "; "))
	case slices.ContainsFunc(p.open(), func(port state.Port) bool { return !p.watches && !isHTTPS(port) && port.Target != 80 }):
		return nil, errors.New("it publishes other ports too")
	}
	sites := map[string]site{}
	for _, from := range p.config.Sites {
		if c.Host != "" && len(p.config.Sites) == 1 && !slices.Contains(from.Hosts, c.Host) {
			from.Hosts = []string{c.Host}
		}
		from.TLS = from.TLS || (p.watches && p.config.TLS)
		if err := c.translateSite(p, from, sites); err != nil {
			return nil, err
		}
	}
	for _, s := range p.behind {
		if _, ok := sites[s.Name]; !ok {
			return nil, fmt.Errorf("it serves %s without HTTPS", s.Name)
		}
	}
	return sites, nil
}

func (c *conversion) translateSite(p ownProxy, from proxyconf.Site, sites map[string]site) error {
	if from.TLS && len(from.Hosts) == 0 {
		return errors.New("its configuration has no hostname for the certificate: run this command again with --host")
	}
	root := slices.IndexFunc(from.Routes, func(r proxyconf.Route) bool { return r.Path == "" })
	if root < 0 {
		return fmt.Errorf("it sends the path / of %s to no service", cmp.Or(strings.Join(from.Hosts, ", "), "the site"))
	}
	files, err := c.hostFiles(p, from.Files)
	if err != nil {
		return err
	}
	// The root comes first. Another route to the same address adds nothing.
	routes := slices.Concat(from.Routes[root:root+1], from.Routes[:root], from.Routes[root+1:])
	own := map[string]site{}
	for _, r := range routes {
		s, ok := c.named(r.To.Host)
		if !ok || !s.serves() || s.is(p.service) {
			return fmt.Errorf("it sends requests to %s, which is not an application in this file", r.To.Host)
		}
		in, seen := own[s.Name]
		port := cmp.Or(r.To.Port, s.port())
		conflicts := seen && (in.port != port || in.strip != r.Strip)
		switch _, taken := sites[s.Name]; {
		case port == 0:
			return fmt.Errorf("the port of %s is unknown: add it to expose", s.Name)
		case taken || conflicts || (seen && in.paths == nil && shadowed(r, routes)):
			return fmt.Errorf("it reaches %s in several ways, and a service has one x-ingress", s.Name)
		case !seen:
			in = site{hosts: from.Hosts, port: port, strip: r.Strip, headers: from.Headers, maxBody: p.config.MaxBody, readTimeout: p.config.ReadTimeout}
		}
		if r.Path == "" {
			in.tls = from.TLS
			in.files = files
		} else if !seen || in.paths != nil {
			in.paths = append(in.paths, r.Path)
		}
		own[s.Name] = in
	}
	maps.Copy(sites, own)
	return nil
}

// shadowed reports whether a route is below a path that leads elsewhere.
func shadowed(r proxyconf.Route, all []proxyconf.Route) bool {
	return slices.ContainsFunc(all, func(other proxyconf.Route) bool {
		return other.Path != "" && other.To != r.To && strings.HasPrefix(r.Path, other.Path)
	})
}

// hostFiles replaces directories in a proxy's container with the volumes and host
// directories that are mounted there.
func (c *conversion) hostFiles(p ownProxy, files []proxyconf.Files) ([]proxyconf.Files, error) {
	var out []proxyconf.Files
	for _, f := range files {
		i := slices.IndexFunc(p.Container.Mounts, func(m state.Mount) bool {
			holdsDir := m.Target == f.Dir || (m.Type == "bind" && strings.HasPrefix(f.Dir, m.Target+"/"))
			return m.Source != "" && m.Subpath == "" && holdsDir
		})
		if i < 0 {
			return nil, fmt.Errorf("it serves %s from %s, which is neither a host directory nor an entire volume", f.Path, f.Dir)
		}
		m := p.Container.Mounts[i]
		dir := path.Join(m.Source, strings.TrimPrefix(f.Dir, m.Target))
		if m.Type == "volume" {
			dir = c.volumeKey(m)
		} else if rel, err := filepath.Rel(c.src.Options.Dir, dir); err == nil && filepath.IsLocal(rel) && !bytes.Contains(c.src.Text, []byte(m.Source)) {
			dir = "./" + rel
		}
		out = append(out, proxyconf.Files{Path: strings.TrimSuffix(f.Path, "/") + "/", Dir: dir})
	}
	return out, nil
}
