package lbconfig

import (
	"cmp"
	"maps"
	"net/netip"
	"path"
	"slices"
	"strings"
)

// Access specifies who may use a site and how nginx modifies its requests and
// responses.
type Access struct {
	// Canonical is the host that requests for the site's other hosts are
	// redirected to. Empty disables the redirect.
	Canonical string `json:"canonical,omitempty"`
	// Allow lists the addresses and networks that are served. Empty allows all.
	Allow []string `json:"allow,omitempty"`
	// BasicAuth is the path of an htpasswd file on every host. Empty disables
	// authentication.
	BasicAuth string `json:"basic_auth,omitempty"`
	// Users is the content of the htpasswd file. If it is set, the hosts do not need the file.
	Users Text `json:"users,omitzero"`
	// RequestHeaders are set on requests to the instances, and ResponseHeaders
	// on responses to clients. An empty value removes the header.
	RequestHeaders  map[string]string `json:"request_headers,omitempty"`
	ResponseHeaders map[string]string `json:"response_headers,omitempty"`
}

// headerValueForm excludes line breaks and "$", which nginx cannot escape.
var headerValueForm = formUpTo(1000, `^[ -#%-~]*$`)

// reservedHeaders holds the headers that nginx sets for every site or that control
// the connection.
var reservedHeaders = map[string]string{
	"host": "", "upgrade": "", "connection": "", "content-length": "", "transfer-encoding": "", "te": "", "trailer": "",
	"forwarded": "", "proxy": "", "x-request-id": "", "x-real-ip": "", "x-original-url": "", "x-rewrite-url": "",
	"retry-after": "", "x-cache-status": "", "strict-transport-security": "hsts sets it", "vary": "",
}

func (i Ingress) validateAccess(p *problems) {
	if c := strings.ToLower(i.Canonical); c != "" {
		switch {
		case c == AnyHost || strings.HasPrefix(c, "*"):
			p.add("canonical_host", "%q: expected one hostname", i.Canonical)
		case !slices.ContainsFunc(i.Hosts, func(h string) bool { return strings.EqualFold(h, c) }):
			p.add("canonical_host", "%q is not one of hosts", i.Canonical)
		}
	}
	for n, a := range i.Allow {
		if _, err := network(a); err != nil {
			p.add(index("allow", n), "%q is not an IP address or a network such as 10.0.0.0/8", a)
		}
	}
	i.Users.validate("basic_auth", p)
	if i.BasicAuth != "" && i.Users.Text == "" && !isPath(i.BasicAuth) {
		p.add("basic_auth", notPath, i.BasicAuth)
	}
	for name := range i.RequestHeaders {
		if i.BasicAuth != "" && strings.EqualFold(name, "Authorization") {
			p.add("request_headers."+name, "cannot be combined with basic_auth, which removes it")
		}
	}
	validateHeaderValues("request_headers", i.RequestHeaders, p)
	validateHeaderValues("response_headers", i.ResponseHeaders, p)
}

func validateHeaderValues(field string, headers map[string]string, p *problems) {
	seen := map[string]bool{}
	for _, name := range slices.Sorted(maps.Keys(headers)) {
		at := field + "." + name
		low := strings.ToLower(name)
		why, own := reservedHeaders[low]
		switch {
		case !headerForm.MatchString(name) || strings.Contains(name, "_"):
			p.add(at, "%q is not a valid header name", name)
		case own || strings.HasPrefix(low, "x-forwarded-") || strings.HasPrefix(low, "access-control-"):
			if why == "" {
				why = "nginx sets it"
			}
			p.add(at, "cannot be changed: %s", why)
		case seen[low]:
			p.add(at, "is listed twice; header names are case-insensitive")
		case !headerValueForm.MatchString(headers[name]):
			p.add(at, "%q has a character that nginx cannot send: expected ASCII text without \"$\"", headers[name])
		}
		seen[low] = true
	}
}

func network(s string) (netip.Prefix, error) {
	if a, err := netip.ParseAddr(s); err == nil && a.Zone() == "" {
		return netip.PrefixFrom(a, a.BitLen()), nil
	}
	return netip.ParsePrefix(s)
}

// header is a header to set, or to remove if Value is empty.
type header struct{ Name, Value string }

func sortedHeaders(headers map[string]string) []header {
	var all []header
	for _, name := range slices.Sorted(maps.Keys(headers)) {
		all = append(all, header{name, headers[name]})
	}
	return all
}

// accessView is the template view of Access.
type accessView struct {
	Canonical         string
	Allow             []string
	BasicAuth         string
	Requests, Answers []header
}

func viewOfAccess(a Access, c Config) accessView {
	v := accessView{
		Canonical: strings.ToLower(a.Canonical), BasicAuth: a.BasicAuth,
		Requests: sortedHeaders(a.RequestHeaders), Answers: sortedHeaders(a.ResponseHeaders),
	}
	if name := a.Users.name(usersExt); name != "" {
		v.BasicAuth = path.Join(cmp.Or(c.Texts, defaultTexts), name)
	}
	for _, one := range a.Allow {
		if n, err := network(one); err == nil {
			v.Allow = append(v.Allow, n.Masked().String())
		}
	}
	slices.Sort(v.Allow)
	v.Allow = slices.Compact(v.Allow)
	return v
}

// Sets reports whether the site sets the named response header.
func (v accessView) Sets(name string) bool { return hasHeader(v.Answers, name) }

func hasHeader(all []header, name string) bool {
	return slices.ContainsFunc(all, func(h header) bool { return strings.EqualFold(h.Name, name) })
}
