package proxyconf

import (
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// Service is what a proxy that watches Docker reads from a container.
type Service struct {
	Name        string
	Labels, Env map[string]string
	Command     []string
}

// Discovered summarizes the routes that services declare with Traefik's labels
// or nginx-proxy's variables.
func Discovered(services []Service) Config {
	c := Config{MaxBody: NoLimit}
	labels := map[string]string{}
	for _, s := range services {
		for key, value := range s.Labels {
			labels[strings.ToLower(key)] = value
		}
		for _, arg := range s.Command {
			if _, email, ok := strings.Cut(arg, ".acme.email="); ok {
				c.Email = email
			}
			if option, _, _ := strings.Cut(strings.ToLower(arg), "="); strings.HasSuffix(option, ".middlewares") || strings.HasPrefix(option, "--providers.file") {
				c.obstacle("%s", option)
			}
			c.TLS = c.TLS || strings.Contains(strings.ToLower(arg), ".http.tls")
		}
	}
	for _, s := range services {
		if s.Labels["traefik.enable"] != "false" {
			c.traefik(s, labels)
		}
		if hosts := s.Env["VIRTUAL_HOST"]; hosts != "" {
			to := address(s.Name+":"+s.Env["VIRTUAL_PORT"], 0)
			if proto := s.Env["VIRTUAL_PROTO"]; proto != "" && proto != "http" {
				c.obstacle("VIRTUAL_PROTO=%s", proto)
			}
			route := Route{strings.TrimSuffix(s.Env["VIRTUAL_PATH"], "/"), to, s.Env["VIRTUAL_DEST"] == "/"}
			c.add(strings.Fields(strings.ReplaceAll(hosts, ",", " ")), s.Env["LETSENCRYPT_HOST"] != "", route)
		}
	}
	c.TLS = c.TLS || slices.ContainsFunc(c.Sites, func(s Site) bool { return s.TLS })
	return c
}

// add adds a route to the site with the given hosts.
func (c *Config) add(hosts []string, tls bool, r Route) {
	hosts = domains(hosts)
	i := slices.IndexFunc(c.Sites, func(s Site) bool { return slices.Equal(s.Hosts, hosts) })
	if i < 0 {
		i = len(c.Sites)
		c.Sites = append(c.Sites, Site{Hosts: hosts})
	}
	c.Sites[i].TLS = c.Sites[i].TLS || tls
	c.Sites[i].Routes = appendNew(c.Sites[i].Routes, r)
	c.Upstreams = appendNew(c.Upstreams, r.To)
}

var (
	ruleTerm = regexp.MustCompile(`(Host|PathPrefix)\(([^)]*)\)`)
	// simpleRule matches a rule, with H for Host and P for PathPrefix, in which
	// every path applies to every host.
	simpleRule = regexp.MustCompile(`^(H(\|\|H)*|P(\|\|P)*|(H|\(H(\|\|H)*\))&&(P|\(P(\|\|P)*\)))$`)
)

// traefik adds the routers of a service. all has the labels of every service.
func (c *Config) traefik(s Service, all map[string]string) {
	keys := slices.Sorted(maps.Keys(s.Labels))
	to := Address{Host: s.Name}
	for _, key := range keys {
		if strings.HasSuffix(strings.ToLower(key), ".loadbalancer.server.port") {
			port, _ := strconv.Atoi(s.Labels[key])
			if to.Port != 0 && port != to.Port {
				c.obstacle("%s", key)
			}
			to.Port = port
		} else if among(key, "traefik.tcp.* traefik.udp.* traefik.frontend.*") || strings.Contains(key, ".sticky") || strings.HasSuffix(key, ".server.scheme") {
			c.obstacle("%s", key)
		}
	}
	for _, key := range keys {
		router, isRule := strings.CutSuffix(strings.ToLower(key), ".rule")
		if !isRule || !strings.HasPrefix(router, "traefik.http.routers.") {
			continue
		}
		if strings.HasSuffix(all[router+".service"], "@internal") {
			c.drop("Traefik's dashboard")
			continue
		}
		hosts, paths := c.rule(s.Labels[key])
		stripped := c.middlewares(all[router+".middlewares"], all)
		tls := all[router+".tls"] == "true" || all[router+".tls.certresolver"] != "" || strings.Contains(all[router+".entrypoints"], "secure") || strings.Contains(all[router+".entrypoints"], "https")
		for _, p := range paths {
			c.add(hosts, tls || c.TLS, Route{p, to, slices.Contains(stripped, p)})
		}
	}
}

// rule returns the hosts and path prefixes of a router's rule.
func (c *Config) rule(rule string) (hosts, paths []string) {
	shape := ruleTerm.ReplaceAllStringFunc(rule, func(term string) string {
		for arg := range strings.SplitSeq(ruleTerm.FindStringSubmatch(term)[2], ",") {
			if arg = strings.Trim(arg, "` \""); term[0] == 'H' {
				hosts = append(hosts, arg)
			} else {
				paths = append(paths, strings.TrimSuffix(arg, "/"))
			}
		}
		return term[:1]
	})
	if !simpleRule.MatchString(strings.ReplaceAll(shape, " ", "")) {
		c.obstacle("the rule %s", rule)
	}
	if paths == nil {
		paths = []string{""}
	}
	return hosts, paths
}

// middlewares checks a router's middlewares and returns the prefixes that they strip.
func (c *Config) middlewares(list string, all map[string]string) (stripped []string) {
	for name := range strings.FieldsSeq(strings.ReplaceAll(strings.ToLower(list), ",", " ")) {
		at := "traefik.http.middlewares." + strings.TrimSuffix(name, "@docker")
		switch {
		case all[at+".redirectscheme.scheme"] != "":
		case all[at+".compress"] != "":
			c.drop("compress")
		case all[at+".stripprefix.prefixes"] != "":
			for p := range strings.SplitSeq(all[at+".stripprefix.prefixes"], ",") {
				stripped = append(stripped, strings.TrimSuffix(strings.TrimSpace(p), "/"))
			}
		default:
			c.obstacle("the middleware %s", name)
		}
	}
	return stripped
}
