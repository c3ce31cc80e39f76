package draft

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"go.yaml.in/yaml/v4"

	"github.com/supervisord/supervisord/internal/project/draft/proxyconf"
	"github.com/supervisord/supervisord/internal/state"
)

// site is the x-ingress of a service.
type site struct {
	hosts, paths []string
	port         int
	strip, tls   bool
	maxBody      int64
	readTimeout  time.Duration
	headers      map[string]string
	files        []proxyconf.Files
}

// defaultBody is the max_body of a site whose limit is unknown. nginx stores a
// request on disk before it forwards the request, so some limit is needed.
const defaultBody = 100 << 20

// direct puts a service behind the ingress in place of its published port.
func (c *conversion) direct(s service) error {
	in := site{port: cmp.Or(c.Port, s.port())}
	if c.Host != "" {
		in.hosts = []string{c.Host}
	}
	if err := c.reachable(s, in.port); err != nil {
		return err
	}
	if slices.ContainsFunc(s.open(), isHTTPS) {
		if in.tls = c.Host != ""; in.tls {
			c.notef("nginx now terminates HTTPS and sends plain HTTP to %s: turn off any redirect to HTTPS that ignores X-Forwarded-Proto", s.Name)
		} else {
			c.actionf("HTTPS is off, although %s published port 443: run this command again with --host, because a certificate needs a hostname", s.Name)
		}
	}
	c.setImage(s)
	target := in.port
	if !slices.ContainsFunc(s.Container.Ports, func(p state.Port) bool { return int(p.Target) == target }) {
		// --port corrects the published port.
		target = s.port()
	}
	c.scale(c.unpublish(s, target))
	c.publish(s, in, "")
	return nil
}

// reachable returns an error if the ingress cannot send requests to a service.
func (c *conversion) reachable(s service, port int) error {
	switch {
	case s.Database != nil:
		return fmt.Errorf("%s is a database and does not serve HTTP: specify the web service with --service", s.Name)
	case slices.ContainsFunc(s.Container.Networks, func(a state.Attachment) bool { return a.Network == "host" }):
		return fmt.Errorf("%s has network_mode: host, so its instances cannot have their own ports: remove network_mode", s.Name)
	case s.Ingress != nil:
		return fmt.Errorf("%s has an x-ingress for internal calls: to publish it, add hosts there", s.Name)
	case port == 0:
		return fmt.Errorf("%s declares no HTTP port: use --port to specify the container port that receives requests", s.Name)
	}
	return nil
}

// publish adds x-ingress to a service. email is the ACME contact that the
// project's proxy uses.
func (c *conversion) publish(s service, in site, email string) {
	v := with(mapping(), "hosts", quotedList(in.hosts))
	if len(in.hosts) == 0 {
		v = with(mapping(), "hosts", quotedList([]string{AnyHost}))
		c.notef("%s responds to every hostname because none was specified: set x-ingress.hosts", s.Name)
	}
	with(v, "port", scalar(strconv.Itoa(in.port)))
	c.notef("%s receives web requests%s on container port %d", s.Name, in.where(), in.port)
	if in.port == 9000 && (strings.Contains(s.Container.Image+s.built.from, "fpm") || strings.Contains(s.command(), "php-fpm")) {
		with(v, "protocol", scalar("fastcgi"))
		c.notef("%s runs php-fpm, so requests go to /var/www/html/index.php: adjust x-ingress.fastcgi, and add x-ingress.files for static files", s.Name)
	} else if health := healthPath(s, in.port); health != "" {
		with(v, "health", with(mapping(), "path", quoted(health)))
		c.notef("instances of %s are ready when %s responds, based on its healthcheck", s.Name, health)
	} else {
		c.notef("instances of %s are ready when they accept connections: set x-ingress.health.path to a path that returns 200", s.Name)
	}
	if in.tls {
		with(v, "tls", scalar(c.certificates(in.hosts[0], email)))
	}
	c.limits(v, in)
	in.routing(v)
	if len(v.Content) > 8 {
		v.Style = 0
	}
	c.setOwn(v, s, "x-ingress")
}

func (in site) where() string {
	var all []string
	for _, host := range in.hosts {
		all = append(all, host+strings.Join(in.paths, " and "+host))
	}
	if len(all) == 0 {
		return ""
	}
	return " for " + strings.Join(all, ", ")
}

// limits adds the limits of requests to an x-ingress.
func (c *conversion) limits(v *yaml.Node, in site) {
	if in.maxBody == 0 || in.maxBody >= proxyconf.NoLimit {
		in.maxBody = defaultBody
		c.note("requests larger than 100 MiB get status 413: adjust x-ingress.max_body")
	}
	size := strconv.FormatInt(in.maxBody, 10)
	if in.maxBody%(1<<20) == 0 {
		size = fmt.Sprintf("%dm", in.maxBody>>20)
	}
	with(v, "max_body", scalar(size))
	if in.readTimeout > time.Minute {
		read := scalar(fmt.Sprintf("%.0fs", in.readTimeout.Seconds()))
		with(v, "timeouts", with(with(mapping(), "read", read), "websocket", read))
	} else {
		c.note("responses and WebSockets that are silent for 60 seconds are closed: adjust x-ingress.timeouts")
	}
}

// routing adds the paths, files and headers to an x-ingress.
func (in site) routing(v *yaml.Node) {
	if len(in.paths) > 0 {
		with(v, "paths", quotedList(in.paths))
	}
	if in.strip {
		with(v, "strip_prefix", scalar("true"))
	}
	files := &yaml.Node{Kind: yaml.SequenceNode}
	headers := &yaml.Node{Kind: yaml.MappingNode}
	for _, f := range in.files {
		files.Content = append(files.Content, with(with(mapping(), "path", quoted(f.Path)), "dir", quoted(f.Dir)))
	}
	for _, name := range slices.Sorted(maps.Keys(in.headers)) {
		text := in.headers[name]
		if m := maxAge.FindStringSubmatch(text); m == nil || !strings.EqualFold(name, "Strict-Transport-Security") {
			with(headers, name, quoted(text))
		} else if in.tls {
			hsts := with(mapping(), "max_age", scalar(m[1]+"s"))
			with(hsts, "include_subdomains", scalar(strconv.FormatBool(strings.Contains(strings.ToLower(text), "includesubdomains"))))
			with(v, "hsts", with(hsts, "preload", scalar(strconv.FormatBool(strings.Contains(text, "preload")))))
		}
	}
	if len(files.Content) > 0 {
		with(v, "files", files)
	}
	if len(headers.Content) > 0 {
		with(v, "response_headers", headers)
	}
}

var maxAge = regexp.MustCompile(`max-age=(\d+)`)

// certificates returns the value of x-ingress.tls, and configures the CA if an
// email address is known.
func (c *conversion) certificates(host, email string) string {
	for _, s := range c.services {
		env := s.env()
		email = cmp.Or(email, env["CERTBOT_EMAIL"], env["LETSENCRYPT_EMAIL"], env["ACME_EMAIL"])
	}
	if !strings.Contains(email, "@") {
		email = ""
	}
	switch email = cmp.Or(c.Email, email); {
	case c.get("x-supervisor", "tls") != nil:
	case email == "":
		c.actionf("HTTPS has a self-signed certificate until you run supervisord certs import %s --cert FILE --key FILE: to use Let's Encrypt instead, remove the new file and run this command again with --email", host)
		return "manual"
	default:
		c.set(quoted(email), "x-supervisor", "tls", "email")
		c.notef("HTTPS certificates come from Let's Encrypt, with the contact %s, and HTTP redirects to HTTPS", email)
	}
	return "auto"
}

// unpublish removes the host ports that lead to a container port or to HTTPS, and
// returns the service without them.
func (c *conversion) unpublish(s service, target int) service {
	gone := func(p state.Port) bool {
		return (int(p.Target) == target && p.Protocol != "udp") || isHTTPS(p) || p.Published == "80"
	}
	kept := slices.DeleteFunc(slices.Clone(s.Container.Ports), gone)
	if len(kept) == len(s.Container.Ports) {
		return s
	}
	var removed []string
	for _, p := range s.Container.Ports {
		if gone(p) {
			removed = append(removed, portText(p))
		}
	}
	c.setPorts(s, kept)
	c.notef("%s no longer publishes %s, because instances cannot share a host port: clients must use the site's address", s.Name, strings.Join(removed, ", "))
	s.Container.Ports = kept
	return s
}

// setPorts replaces the ports of a service, including those that it inherits.
func (c *conversion) setPorts(s service, ports []state.Port) {
	all := list()
	for _, p := range ports {
		all.Content = append(all.Content, quoted(portText(p)))
	}
	path := []string{"services", s.Name, "ports"}
	if len(ports) == 0 {
		c.set(nil, path...)
	}
	switch {
	case c.get("services", s.Name, "extends") != nil:
		all.Tag = "!override"
		c.set(all, path...)
	case len(ports) > 0 || c.get(path...) != nil:
		// An explicit list also hides the ports of a merge key.
		c.set(all, path...)
	}
}

// portText returns a port in the short form.
func portText(p state.Port) string {
	text := strconv.Itoa(int(p.Target))
	if p.Published != "" || p.HostIP != "" {
		text = p.Published + ":" + text
	}
	if strings.Contains(p.HostIP, ":") {
		text = "[" + p.HostIP + "]:" + text
	} else if p.HostIP != "" {
		text = p.HostIP + ":" + text
	}
	if p.Protocol != "tcp" && p.Protocol != "" {
		text += "/" + p.Protocol
	}
	return text
}

var localURL = regexp.MustCompile(`http://(?:localhost|127\.0\.0\.1|0\.0\.0\.0)(?::(\d+))?(/[^\s"'|;&)\x60]*)`)

// healthPath returns the path that the container's healthcheck requests on a port.
func healthPath(s service, port int) string {
	if s.Container.Healthcheck == nil {
		return ""
	}
	found := localURL.FindStringSubmatch(strings.Join(s.Container.Healthcheck.Test, " "))
	if found == nil || cmp.Or(found[1], "80") != strconv.Itoa(port) {
		return ""
	}
	return found[2]
}
