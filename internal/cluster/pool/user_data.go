package pool

import (
	"bytes"
	_ "embed"
	"errors"
	"fmt"
	"maps"
	"net"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/supervisord/supervisord/internal/base/provision"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/raftstore/pki"
	"github.com/supervisord/supervisord/raftstore/wire"
)

// This file turns a new machine into a host. It renders the script that the machine runs
// on its first boot, and serves that script's requests.

//go:embed user-data.sh
var script string

// maxUserData is within the limit of AWS, which is the lowest among the common providers.
const maxUserData = 16_000

// BootSettings holds the daemon settings that a pool host shares with the leader. Paths and
// addresses are specific to a host, so a pool host uses the defaults.
type BootSettings struct {
	WAN, NginxReload            bool
	HostGrace                   time.Duration
	NginxListen, NginxListenTLS []string
	ProjectSubnets              []string
}

// BootSource provides this host's binary and settings to new machines.
type BootSource struct {
	Host     string
	Binary   *Binary
	Settings BootSettings
}

// UserData returns the script that makes a machine join under the given name. It contains the token.
func (s BootSource) UserData(c state.Cluster, name string, token pki.Token) ([]byte, error) {
	pool := c.Spec.HostPool
	if pool == nil {
		return nil, errors.New("the active revision has no host_pool")
	}
	self, _ := c.Hosts.Get(s.Host)
	_, port, err := net.SplitHostPort(self.Peer)
	if err != nil {
		return nil, errors.New("this cluster is not open to other hosts; run supervisord init --advertise PRIVATE_IP")
	}
	checksum, size, err := s.Binary.identify()
	if err != nil {
		return nil, err
	}
	peers := []string{self.Peer}
	for _, h := range c.PermanentHosts() {
		if h.Name != s.Host && h.Peer != "" {
			peers = append(peers, h.Peer)
		}
	}
	variables := map[string]string{
		"name":         name,
		"token":        token.String(),
		"credential":   token.ID + "." + token.Hash(),
		"ca":           c.Authority.Cert,
		"peers":        strings.Join(peers, " "),
		"port":         port,
		"server_name":  wire.JoinServerName,
		"binary_path":  pathBinary + checksum,
		"failure_path": pathFailure,
		"checksum":     checksum,
		"size":         strconv.FormatInt(size, 10),
		"architecture": runtime.GOARCH,
		"settings":     s.Settings.environmentFile(pool.Labels),
		// The rest is for booting, so that a failure is reported before the token expires.
		"retry_seconds": strconv.Itoa(int(pool.JoinWithin.Seconds() * 2 / 3)),
	}
	out := bytes.NewBufferString(provision.Preamble(variables))
	out.WriteString(script)
	if out.Len() > maxUserData {
		return nil, fmt.Errorf("the user data has %d bytes, and the limit is %d; shorten host_pool.labels",
			out.Len(), maxUserData)
	}
	return out.Bytes(), nil
}

// environmentFile returns the settings in the syntax of systemd's EnvironmentFile.
func (s BootSettings) environmentFile(labels map[string]string) string {
	var out strings.Builder
	escape := strings.NewReplacer(`\`, `\\`, `"`, `\"`, "`", "\\`", `$`, `\$`)
	set := func(name, value string) {
		if value != "" {
			fmt.Fprintf(&out, "SUPERVISORD_%s=\"%s\"\n", name, escape.Replace(value))
		}
	}
	set("LABEL", labelFlag(labels))
	set("WAN", strconv.FormatBool(s.WAN))
	set("HOST_GRACE", s.HostGrace.String())
	set("PROJECT_SUBNETS", strings.Join(s.ProjectSubnets, ","))
	set("NGINX_RELOAD", strconv.FormatBool(s.NginxReload))
	set("NGINX_LISTEN", listenFlag(s.NginxListen))
	set("NGINX_LISTEN_TLS", listenFlag(s.NginxListenTLS))
	return out.String()
}

// labelFlag returns the value of --label, which is a CSV record.
func labelFlag(labels map[string]string) string {
	var fields []string
	for _, key := range slices.Sorted(maps.Keys(labels)) {
		field := key + "=" + labels[key]
		if strings.ContainsAny(field, ",\"\n") {
			field = `"` + strings.ReplaceAll(field, `"`, `""`) + `"`
		}
		fields = append(fields, field)
	}
	if len(fields) == 1 && strings.HasPrefix(fields[0], `"`) {
		// The flag's parser does not read a single pair as CSV.
		fields = append(fields, fields[0])
	}
	return strings.Join(fields, ",")
}

// listenFlag returns the value of --nginx-listen for another host, which cannot bind this host's
// IP addresses. Loopback replaces them, because all interfaces could expose a private site.
func listenFlag(addresses []string) string {
	var shared []string
	for _, address := range addresses {
		host, port, err := net.SplitHostPort(address)
		if ip := net.ParseIP(host); err == nil && ip != nil && !ip.IsUnspecified() && !ip.IsLoopback() {
			address = net.JoinHostPort("127.0.0.1", port)
		}
		if !slices.Contains(shared, address) {
			shared = append(shared, address)
		}
	}
	return strings.Join(shared, ",")
}
