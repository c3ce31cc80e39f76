package lbconfig

import (
	"regexp"
	"slices"
	"strings"
)

// alias is another name for a forwarding header, which some proxies send and some frameworks prefer.
// If a trusted proxy sends an alias, the instance gets it with nginx's value, because the proxy
// may only have passed on what the client sent.
type alias struct{ Name, Value string }

// ID returns the header's name as it appears in nginx's variables.
func (a alias) ID() string { return strings.ToLower(strings.ReplaceAll(a.Name, "-", "_")) }

func aliases() []alias {
	return []alias{
		{"Client-IP", "$supervisord_client"},
		{"True-Client-IP", "$supervisord_client"},
		{"X-Client-IP", "$supervisord_client"},
		{"X-Cluster-Client-IP", "$supervisord_client"},
		{"X-Scheme", "$supervisord_forwarded_proto"},
		{"X-Url-Scheme", "$supervisord_forwarded_proto"},
	}
}

// droppedHeaders returns the headers that no client may send to an instance, not even through a trusted proxy.
func droppedHeaders() []string {
	return []string{
		"Forwarded", "Proxy",
		// These change the scheme or the hostname.
		"Front-End-Https", "X-Forwarded-Protocol", "X-Forwarded-Scheme", "X-Forwarded-Ssl", "X-Forwarded-Server",
		// These change the path after nginx has applied its rules. Gunicorn reads the first two with "_".
		"Script-Name", "Path-Info", "X-Script-Name", "X-Original-URL", "X-Rewrite-URL",
		// With these, Rack redirects nginx to an internal location of the client's choice.
		"X-Sendfile-Type", "X-Accel-Mapping",
	}
}

// ClientAddress returns the variable that holds the client's address.
func (l listeners) ClientAddress() string {
	if l.ProxyProtocol {
		return "$supervisord_client"
	}
	return "$remote_addr"
}

// RateZone returns the name of the rate limit's zone. A reload fails if a zone changes its key,
// so each key has its own name.
func (v siteView) RateZone() string {
	if v.ProxyProtocol {
		return "rate_" + v.Service
	}
	return "limit_" + v.Service
}

// Host returns the value of the Host header that an instance gets.
func (v siteView) Host() string {
	if v.ForCalls {
		return "$supervisord_host"
	}
	return "$host$supervisord_port"
}

// RequestHeaders returns the headers that replace the client's, in every protocol. An empty value
// drops the header.
func (v siteView) RequestHeaders() []header {
	if v.ForCalls {
		return nil
	}
	behindProxy := len(v.TrustedProxies) > 0
	// Without a proxy, these are the same values, and nginx evaluates six maps less per request.
	scheme := "$scheme"
	host := "$host$supervisord_port"
	port := "$server_port"
	prefix := ""
	if behindProxy {
		scheme = "$supervisord_forwarded_proto"
		host = "$supervisord_forwarded_host"
		port = "$supervisord_forwarded_port"
		prefix = "$supervisord_forwarded_prefix"
	}
	if v.StripPrefix {
		prefix = "$base_" + v.ID
	}
	all := []header{
		{"X-Request-ID", "$request_id"},
		{"X-Real-IP", v.ClientAddress()},
		{"X-Forwarded-For", v.ClientAddress()},
		{"X-Forwarded-Proto", scheme},
		{"X-Forwarded-Host", host},
		{"X-Forwarded-Port", port},
		{"X-Forwarded-Prefix", prefix},
	}
	for _, a := range aliases() {
		h := header{Name: a.Name}
		if behindProxy {
			h.Value = "$supervisord_" + a.ID()
		}
		all = append(all, h)
	}
	for _, name := range droppedHeaders() {
		all = append(all, header{Name: name})
	}
	all = slices.DeleteFunc(all, func(h header) bool { return hasHeader(v.Access.Requests, h.Name) })
	return append(all, v.Access.Requests...)
}

// ProxyHeaders returns the directives that set RequestHeaders and drop their lookalikes. A template's
// loop over these hundred names would double the time to render a site.
func (v siteView) ProxyHeaders() string {
	var b strings.Builder
	for _, h := range v.RequestHeaders() {
		if slices.Contains(v.CustomHeaders, strings.ToLower(h.Name)) {
			// nginx would send both values.
			h.Value = ""
		}
		b.WriteString("\n    proxy_set_header " + h.Name + " " + quote(h.Value) + ";")
		for _, name := range lookalikes(h.Name) {
			b.WriteString(" proxy_set_header " + name + ` "";`)
		}
	}
	return b.String()
}

var (
	// inert matches a comment or a string, whose braces open and close no block. A comment needs no space before it.
	// inert also matches a variable in braces, so that "${uri}#top" starts no comment.
	inert          = regexp.MustCompile(`(?m)\$\{\w+\}|[;{}]#.*|(?:^|\s)(?:#.*|"(?:[^"\\]|\\.)*"|'(?:[^'\\]|\\.)*')`)
	innermostBlock = regexp.MustCompile(`\{[^{}]*\}`)
	setHeader      = regexp.MustCompile(`(?:^|[\s;])proxy_set_header\s+["']?([\w-]+)`)
)

// requestHeaders returns the lowercase names of the headers that directives set outside of any block.
func (t Text) requestHeaders() (names []string) {
	if !strings.Contains(t.Text, "proxy_set_header") {
		return nil
	}
	text := inert.ReplaceAllStringFunc(t.Text, func(match string) string {
		if delimiter := match[:1]; strings.ContainsAny(delimiter, ";{}") {
			return delimiter
		}
		if strings.ContainsAny(match, "{}#") {
			return " "
		}
		return match
	})
	for innermostBlock.MatchString(text) {
		text = innermostBlock.ReplaceAllString(text, ";")
	}
	for _, m := range setHeader.FindAllStringSubmatch(text, -1) {
		names = append(names, strings.ToLower(m[1]))
	}
	return names
}

// maxSpelledDashes limits the spellings of one name, which double with each dash.
const maxSpelledDashes = 5

// lookalikes returns the spellings of a header's name with "_" for "-", which CGI, WSGI, Rack and
// nginx's own variables treat as the same header.
func lookalikes(name string) []string {
	parts := strings.Split(name, "-")
	if len(parts)-1 > maxSpelledDashes {
		return []string{strings.Join(parts, "_")}
	}
	spellings := []string{parts[0]}
	for _, part := range parts[1:] {
		var longer []string
		for _, start := range spellings {
			longer = append(longer, start+"-"+part, start+"_"+part)
		}
		spellings = longer
	}
	return spellings[1:]
}

// trustedHeaders returns the headers whose values nginx takes from a trusted proxy.
func trustedHeaders() []string {
	return []string{"X-Forwarded-Proto", "X-Forwarded-Host", "X-Forwarded-Port", "X-Forwarded-Prefix"}
}
