package operate

import (
	"cmp"
	"fmt"
	"net"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/supervisord/supervisord/supervisor/api"
)

// scrape specifies how Prometheus reaches the hosts.
type scrape struct {
	port            int
	tls             bool
	ca, credentials string
	// only is the API address of a single host. Such a host publishes its instances on
	// loopback, so its own address does not lead to the API.
	only string
}

// of completes s with the port and scheme of the daemon that reported the status.
func (s scrape) of(status api.Status) scrape {
	const defaultPort = 9370
	port := 0
	// The API uses TLS whenever it is served to other machines.
	s.tls = !loopbackOnly(status.Hosts)
	if u, err := url.Parse(status.URL); err == nil && u.Host != "" {
		// A URL without a port selects the default.
		port, _ = strconv.Atoi(u.Port())
		s.tls = u.Scheme == "https" || (s.tls && onLoopback(status.URL))
		if len(status.Hosts) == 1 && !onLoopback(status.URL) {
			s.only = u.Hostname()
		}
	}
	s.port = cmp.Or(s.port, port, defaultPort)
	return s
}

// config returns the section of prometheus.yml for the given hosts.
func (s scrape) config(hosts []api.Host) string {
	var b strings.Builder
	b.WriteString("scrape_configs:\n")
	s.job(&b, "supervisord", "/metrics")
	for _, h := range hosts {
		fmt.Fprintf(&b, "      - targets: [%q]\n        labels: {host: %q}\n", s.target(h), h.Name)
	}
	b.WriteString("  # Every host serves the same cluster metrics. Aggregate them with max, not sum.\n")
	s.job(&b, "supervisord-cluster", "/metrics/cluster")
	for _, h := range hosts {
		fmt.Fprintf(&b, "      - targets: [%q]\n", s.target(h))
	}
	return b.String()
}

// job writes a job up to its targets. honor_labels keeps the host label of a series from
// being renamed.
func (s scrape) job(b *strings.Builder, name, path string) {
	fmt.Fprintf(b, "  - job_name: %s\n    metrics_path: %s\n    honor_labels: true\n", name, path)
	if s.tls {
		b.WriteString("    scheme: https\n")
	}
	if s.tls && s.ca != "" {
		fmt.Fprintf(b, "    tls_config: {ca_file: %q}\n", s.ca)
	}
	if s.credentials != "" {
		fmt.Fprintf(b, "    authorization: {credentials_file: %q}\n", s.credentials)
	}
	b.WriteString("    static_configs:\n")
}

func (s scrape) target(h api.Host) string {
	return net.JoinHostPort(cmp.Or(s.only, h.Address), strconv.Itoa(s.port))
}

// page returns the URL of the web UI of the host that reported the status.
func (s scrape) page(status api.Status) string {
	n := slices.IndexFunc(status.Hosts, func(h api.Host) bool { return h.Name == status.Host })
	switch {
	case n < 0:
		return status.URL
	case s.tls:
		return "https://" + s.target(status.Hosts[n])
	}
	return "http://" + s.target(status.Hosts[n])
}

// loopbackOnly reports whether all hosts have loopback addresses.
func loopbackOnly(hosts []api.Host) bool {
	return !slices.ContainsFunc(hosts, func(h api.Host) bool { return !net.ParseIP(h.Address).IsLoopback() })
}

// onLoopback reports whether a URL is reachable only from its own host.
func onLoopback(address string) bool {
	u, err := url.Parse(address)
	return err == nil && net.ParseIP(u.Hostname()).IsLoopback()
}
