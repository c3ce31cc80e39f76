package proxyconf

import (
	"slices"
	"strings"

	"github.com/docker/go-units"
)

// Caddy summarizes a Caddyfile. env has the variables for its placeholders.
func Caddy(text string, env map[string]string) Config {
	p := parser{caddyToken.FindAllString(expand(text, env), -1), "\n"}
	all := p.block(0)
	c := Config{}
	walk(all, func(d directive) {
		if slices.Contains(d.args, "remote_ip") {
			d.name = "remote_ip"
		}
		switch d.name {
		case "reverse_proxy", "php_fastcgi", "to":
			for _, to := range slices.DeleteFunc(slices.Clone(d.args), isMatcher) {
				a := address(strings.TrimPrefix(to, "http://"), 80)
				c.Upstreams = appendNew(c.Upstreams, a)
				// A transport can select another protocol.
				if d.name == "reverse_proxy" && !strings.Contains(text, "transport") {
					c.HTTP = appendNew(c.HTTP, a)
				}
			}
		case "remote_ip":
			c.ByAddress = appendNew(c.ByAddress, d.name)
		case "email", "tls":
			if strings.Contains(d.arg(0), "@") {
				c.Email = d.arg(0)
			}
		case "max_size":
			if size, err := units.FromHumanSize(d.arg(0)); err == nil {
				c.MaxBody = max(c.MaxBody, size)
			}
		}
	})
	if c.MaxBody == 0 {
		c.MaxBody = NoLimit
	}
	for i, d := range all {
		if d.name == "" {
			continue
		}
		if d.block == nil {
			// A file with one site needs no braces.
			d.block = all[i+1:]
			c.caddySite(d)
			break
		}
		c.caddySite(d)
	}
	return c
}

func isMatcher(arg string) bool { return strings.IndexAny(arg, "/@*") == 0 }

func (c *Config) caddySite(d directive) {
	site := Site{Headers: map[string]string{}}
	for name := range strings.FieldsSeq(strings.ReplaceAll(d.String(), ",", " ")) {
		rest, plain := strings.CutPrefix(name, "http://")
		a := address(strings.TrimPrefix(rest, "https://"), 443)
		if (a.Port != 80 && a.Port != 443) || strings.ContainsAny(a.Host, "/(") {
			c.obstacle("the site address %s", name)
		}
		site.Hosts = append(site.Hosts, domains([]string{a.Host})...)
		impliesTLS := a.Port != 80 && (a.Host != "" || a.Port == 443)
		site.TLS = site.TLS || (!plain && impliesTLS && !strings.HasPrefix(a.Host, "("))
	}
	c.caddyBlock(&site, d.block, Route{})
	c.TLS = c.TLS || site.TLS
	c.Sites = append(c.Sites, site)
}

// caddyBlock adds the routes of a site or of a handle block, whose path is in.
func (c *Config) caddyBlock(site *Site, block []directive, in Route) {
	for _, d := range block {
		r := in
		args := d.args
		if isMatcher(d.arg(0)) && among(d.name, "handle handle_path reverse_proxy") {
			prefix, wild := strings.CutSuffix(d.arg(0), "*")
			if !wild || in.Path != "" || strings.ContainsAny(prefix, "*@") {
				c.obstacle("%s", d)
				continue
			}
			r = Route{Path: strings.TrimSuffix(prefix, "/"), Strip: d.name == "handle_path"}
			args = args[1:]
		}
		switch {
		case d.name == "handle" || d.name == "handle_path":
			c.caddyBlock(site, d.block, r)
		case d.name == "reverse_proxy" && len(args) == 1:
			r.To = address(strings.TrimPrefix(args[0], "http://"), 80)
			site.Routes = appendNew(site.Routes, r)
			c.caddyBlock(site, d.block, r)
		case d.name == "header" && in.Path == "" && !isMatcher(d.arg(0)):
			c.caddyHeaders(site, d)
		case d.name == "header_up" && among(strings.ToLower(d.arg(0)), forwarded):
		case d.name == "tls" && d.block == nil, among(d.name, "log request_body flush_interval health_* lb_try_*"):
		case d.name == "encode":
			c.drop("encode")
		default:
			c.obstacle("%s", d.name)
		}
	}
}

func (c *Config) caddyHeaders(site *Site, d directive) {
	fields := d.block
	if len(d.args) > 0 {
		fields = []directive{{name: d.args[0], args: d.args[1:]}}
	}
	for _, f := range fields {
		if len(f.args) > 1 || strings.Contains(f.arg(0), "{") {
			c.obstacle("header %s", f.name)
		} else if f.name != "defer" {
			site.Headers[strings.TrimLeft(f.name, "-+>")] = f.arg(0)
		}
	}
}
