package setup

import (
	"context"
	"fmt"
	"net"
	"strings"
	"time"
)

// visitTimeout is the timeout for connecting to a host's HTTP port.
const visitTimeout = 5 * time.Second

// Dial connects to an address from the client.
type Dial func(ctx context.Context, network, address string) (net.Conn, error)

// Visit returns warnings about what the visitors of a host get. hostname is the name under which the client
// reaches the host. A closed port is no error, because the host may be behind a CDN or a load balancer.
func Visit(ctx context.Context, h *Host, hostname string, dial Dial) (warnings []string, err error) {
	out, err := h.call(ctx, "report_site", nil, nil)
	if err != nil {
		return nil, &Failure{URL: h.URL, Cause: fmt.Errorf("check nginx: %w", err), Next: "repeat this command"}
	}
	if strings.Contains(out, "no-lua") {
		warnings = append(warnings, "nginx on "+h.Name+" lacks the Lua module, so it reloads whenever instances change, "+
			"queues no requests during an overload, and lets no site sleep; Debian and Ubuntu 24.04 or later have libnginx-mod-http-lua")
	}
	if !strings.Contains(out, "http") {
		return warnings, nil
	}
	ctx, cancel := context.WithTimeout(ctx, visitTimeout)
	defer cancel()
	conn, err := dial(ctx, "tcp", net.JoinHostPort(hostname, "80"))
	if err != nil {
		return append(warnings, fmt.Sprintf("port 80 of %s is closed to this machine (%v); unless you intend that, open ports 80 and 443 "+
			"in your provider's firewall and in the host's own iptables rules", h.Name, err)), nil
	}
	return warnings, conn.Close()
}
