package proxyconf

import (
	"cmp"
	"path"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/docker/go-units"
)

const (
	// nginxTuning lists the directives that the ingress has its own settings for.
	nginxTuning = `user worker_* pid events error_log access_log log_* default_type types* sendfile* tcp_* keepalive* server_tokens
		server_names_* server_name listen http2* charset resolver* map upstream set index client_* large_client_header_buffers send_timeout
		reset_timedout_connection open_file_cache* limit_req_zone limit_req_status limit_conn_zone proxy_cache_path proxy_cache_bypass
		ssl ssl_certificate* ssl_protocols ssl_ciphers ssl_prefer_* ssl_session_* ssl_stapling* ssl_dhparam ssl_ecdh_curve ssl_trusted_certificate
		proxy_http_version proxy_redirect proxy_buffer* proxy_busy_* proxy_request_buffering proxy_connect_timeout proxy_send_timeout
		proxy_read_timeout proxy_next_upstream* proxy_temp_* proxy_max_temp_* proxy_headers_* chunked_transfer_encoding`
	// nginxOptional lists the directives that a site works without.
	nginxOptional = `gzip* brotli* expires etag proxy_cache* proxy_no_cache error_page proxy_intercept_errors autoindex`
	// forwarded lists the request headers that the ingress sets.
	forwarded = `host x-real-ip x-forwarded-* x-request-id upgrade connection`
)

var stockInclude = regexp.MustCompile(`mime\.types$|proxy_params$|options-ssl-nginx\.conf$|(conf\.d|sites-enabled|modules[\w-]*)/\*(\.conf)?$`)

// nginx is the state of reading nginx's configuration.
type nginx struct {
	Config
	// groups maps the name of an upstream block, or a variable with its "$", to
	// the addresses that it stands for.
	groups map[string][]string
	// headers has the response headers of the http block.
	headers map[string]string
	// realIP reports whether the client's address is taken from X-Forwarded-For or X-Real-IP.
	realIP bool
}

// Nginx summarizes nginx's configuration, given as the concatenated text of its
// files. env has the variables for templates. If the proxy terminates TLS, Sites
// has only the HTTPS servers.
func Nginx(text string, env map[string]string) Config {
	p := parser{nginxToken.FindAllString(expand(text, env), -1), ";"}
	all := p.block(0)
	n := &nginx{groups: map[string][]string{}, headers: map[string]string{}}
	walk(all, n.note)
	walk(all, func(d directive) {
		if strings.HasSuffix(d.name, "_pass") {
			to, _ := n.targets(d.arg(0))
			for _, a := range to {
				n.Upstreams = appendNew(n.Upstreams, a)
				if d.name == "proxy_pass" && strings.HasPrefix(d.arg(0), "http://") {
					n.HTTP = appendNew(n.HTTP, a)
				}
			}
		}
	})
	if n.MaxBody = cmp.Or(n.MaxBody, 1<<20); n.realIP {
		n.ByAddress = nil
	}
	for _, server := range n.servers(all) {
		n.server(server)
	}
	return n.Config
}

// note records a directive that matters wherever it is.
func (n *nginx) note(d directive) {
	switch d.name {
	case "upstream":
		for _, server := range d.block {
			if server.name == "server" {
				n.groups[d.arg(0)] = appendNew(n.groups[d.arg(0)], server.arg(0))
			} else if among(server.name, "ip_hash hash") {
				n.obstacle("%s", server)
			}
		}
	case "allow", "deny", "limit_req", "limit_conn", "geo":
		if d.arg(0) != "all" {
			n.ByAddress = appendNew(n.ByAddress, d.name)
		}
	case "real_ip_header":
		n.realIP = among(strings.ToLower(d.arg(0)), "x-forwarded-for x-real-ip")
	case "set":
		n.groups[d.arg(0)] = appendNew(n.groups[d.arg(0)], d.arg(1))
	case "listen":
		n.TLS = n.TLS || secure(d)
	case "client_max_body_size":
		if size, err := units.RAMInBytes(d.arg(0)); err == nil {
			n.MaxBody = max(n.MaxBody, cmp.Or(size, NoLimit))
		}
	case "proxy_read_timeout", "fastcgi_read_timeout", "uwsgi_read_timeout":
		n.ReadTimeout = max(n.ReadTimeout, nginxTime(d.arg(0)))
	}
}

// nginxTime parses a time with one unit, or returns 0.
func nginxTime(text string) time.Duration {
	factor := time.Duration(1)
	if days, ok := strings.CutSuffix(text, "d"); ok {
		text = days + "h"
		factor = 24
	} else if strings.Trim(text, "0123456789") == "" {
		text += "s"
	}
	d, err := time.ParseDuration(text)
	if err != nil {
		return 0
	}
	return d * factor
}

func secure(d directive) bool {
	return d.name == "listen" && (slices.Contains(d.args, "ssl") || d.arg(0) == "443")
}

var passForm = regexp.MustCompile(`^(?:[a-z]+://)?([^/]*)(.*)$`)

// targets returns the addresses and the URI of a directive such as proxy_pass.
func (n *nginx) targets(url string) (to []Address, uri string) {
	m := passForm.FindStringSubmatch(url)
	if m == nil {
		return nil, ""
	}
	name, port, _ := strings.Cut(m[1], ":")
	members, grouped := n.groups[name]
	if !grouped {
		return []Address{address(m[1], 80)}, m[2]
	}
	for _, member := range members {
		member = strings.TrimPrefix(member, "http://")
		to = append(to, address(member, address(":"+port, 80).Port))
	}
	return to, m[2]
}

// servers returns the server blocks and checks the directives around them.
func (n *nginx) servers(list []directive) (out []directive) {
	for _, d := range list {
		switch d.name {
		case "http":
			out = append(out, n.servers(d.block)...)
		case "server":
			out = append(out, d)
		default:
			n.setting(d, n.headers)
		}
	}
	return out
}

// setting checks a directive that selects no destination. It adds response
// headers to headers, or drops them if headers is nil.
func (n *nginx) setting(d directive, headers map[string]string) {
	switch {
	case among(d.name, nginxTuning), d.name == "include" && stockInclude.MatchString(d.arg(0)):
	case d.name == "proxy_set_header" && among(strings.ToLower(d.arg(0)), forwarded):
	case d.name == "add_header" && headers != nil && !strings.Contains(d.arg(1), "$"):
		headers[d.arg(0)] = d.arg(1)
	case d.name == "add_header" && among(strings.ToLower(d.arg(0)), "cache-control pragma content-type x-cache*"):
		n.drop("add_header " + d.arg(0))
	case among(d.name, nginxOptional):
		family, _, _ := strings.Cut(d.name, "_")
		if !among(family, "gzip brotli") {
			family = d.name
		}
		n.drop(family)
	default:
		// Later arguments, such as the value of a header, can be secret.
		n.obstacle("%s", strings.TrimSpace(d.name+" "+d.arg(0)))
	}
}

// server adds the site of a server block.
func (n *nginx) server(server directive) {
	site := Site{TLS: slices.ContainsFunc(server.block, secure), Headers: map[string]string{}}
	if !site.TLS && n.TLS {
		n.plainServer(server)
		return
	}
	root := ""
	for _, d := range server.block {
		switch d.name {
		case "server_name":
			site.Hosts = append(site.Hosts, domains(d.args)...)
		case "root":
			root = d.arg(0)
		}
	}
	for _, d := range server.block {
		switch {
		case d.name == "location":
			n.location(&site, d, root)
		case d.name == "listen" && site.TLS && !among(path.Base(strings.ReplaceAll(d.arg(0), ":", "/")), "80 443"):
			n.obstacle("%s", d)
		case d.name != "root":
			n.setting(d, site.Headers)
		}
	}
	if len(site.Headers) == 0 {
		site.Headers = n.headers
	}
	n.Sites = append(n.Sites, site)
}

// plainServer checks an HTTP server of a proxy that also has HTTPS. A redirect to
// HTTPS replaces it.
func (n *nginx) plainServer(server directive) {
	walk(server.block, func(d directive) {
		if strings.HasSuffix(d.name, "_pass") {
			n.drop("the pages served over plain HTTP, which now redirects to HTTPS")
		}
		if d.name == "listen" && path.Base(strings.ReplaceAll(d.arg(0), ":", "/")) != "80" {
			n.obstacle("%s", d)
		}
	})
}

// location adds the route or the files of a location block.
func (n *nginx) location(site *Site, loc directive, root string) {
	prefix := loc.arg(len(loc.args) - 1)
	if strings.HasPrefix(prefix, "/.well-known/acme-challenge") {
		return
	}
	var pass, dir string
	if root != "" {
		dir = path.Join(root, prefix)
	}
	for _, d := range loc.block {
		switch d.name {
		case "proxy_pass":
			pass = d.arg(0)
		case "alias":
			dir = path.Clean(d.arg(0))
		case "root":
			dir = path.Join(d.arg(0), prefix)
		default:
			n.setting(d, nil)
		}
	}
	to, uri := n.targets(pass)
	plain := (len(loc.args) == 1 && strings.HasPrefix(prefix, "/")) || loc.arg(0) == "^~"
	rewritesPath := uri != "" && uri != "/" && uri != prefix
	switch {
	case pass == "" && dir == "":
	case pass == "" && plain:
		site.Files = append(site.Files, Files{prefix, dir})
	case pass != "" && (len(to) != 1 || !strings.HasPrefix(pass, "http://") || rewritesPath):
		n.obstacle("proxy_pass %s", pass)
	case plain:
		site.Routes = appendNew(site.Routes, Route{strings.TrimSuffix(prefix, "/"), to[0], uri == "/" && prefix != "/"})
	case pass == "" || len(n.Upstreams) > 1 || (uri != "" && uri != prefix):
		n.obstacle("%s", loc)
	}
}
