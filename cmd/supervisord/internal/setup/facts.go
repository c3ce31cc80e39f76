package setup

import (
	"context"
	"encoding/json"
	"fmt"
	"net/netip"
	"strconv"
	"strings"
	"time"

	"github.com/supervisord/supervisord/supervisor/api"
)

// Facts describes a host before any change.
type Facts struct {
	// Name is the host's name in a cluster.
	Name         string
	System       string
	Architecture string
	// Supported reports whether the host has apt and systemd. Without them, only System is set.
	Supported bool
	// FreeKiB is the free space in /var/lib, and StateKiB the size of the state directory.
	FreeKiB, StateKiB int64
	// Ahead is the difference between the host's clock and the client's.
	Ahead time.Duration
	// Packages lists the missing packages.
	Packages   []string
	SnapDocker bool

	// Outbound is the source address of the default route.
	Outbound  netip.Addr
	Addresses []Address
	// Listeners lists the programs on the ports that a host needs.
	Listeners []Listener
	// Firewall is "ufw", "firewalld" or "".
	Firewall string
	// Tunnel and Peers come from the WireGuard configuration of an earlier run.
	Tunnel netip.Prefix
	Peers  []Peer

	// OwnNginx reports whether the user maintains an nginx.conf that includes the daemon's files.
	OwnNginx bool
	// LightNginx reports whether nginx lacks modules that the sites need. LuaAvailable is set if it lacks the Lua
	// module, although the package can be installed.
	LightNginx, LuaAvailable bool
	// Sites lists the files with sites that nginx would stop serving.
	Sites []string

	// Version is the installed binary's version, or "".
	Version  string
	Packaged bool
	// Foreign is the path of another program that has the place of the binary or the unit.
	Foreign string
	// Unfinished reports whether an installation has failed or lost power.
	Unfinished bool
	// baseline is the content of baselineFile, or nil. A Runner keeps it up to date.
	baseline baseline
	// Cluster is empty until the daemon has started. Advertise is valid after init or join.
	Cluster    string
	Advertise  netip.AddrPort
	HasProject bool
	// Settings lists the daemon settings that all hosts should share, as NAME=value.
	Settings []string
	// Active reports whether systemd considers the daemon to be running.
	Active bool
	// Status is nil if the daemon does not respond.
	Status *api.Status

	// Outsider is the name of the SSH user if that user is not in the socket's group.
	Outsider string
	// RootSocket reports whether the daemon must restart before the SSH user can use its socket.
	RootSocket bool
}

// Address is an address of a network interface.
type Address struct {
	Link string
	// Kind is "ethernet", "bridge" or "tunnel".
	Kind   string
	Prefix netip.Prefix
}

// Listener is a program that listens on a TCP port.
type Listener struct{ Port, Program string }

// established reports whether the host belongs to a cluster that must be kept.
func (f *Facts) established() bool { return f.Advertise.IsValid() || f.HasProject }

// unverified reports whether the check after the host's last restart has failed or was interrupted.
func (f *Facts) unverified() bool { return f.baseline != nil && f.established() }

// running returns the version of the daemon, or of the binary if the daemon is down.
func (f *Facts) running() string {
	if f.Status != nil {
		return f.Status.Version
	}
	return f.Version
}

// Inspect reads the facts of a host.
func Inspect(ctx context.Context, url string, shell Shell) (*Host, error) {
	h := &Host{URL: url, Shell: shell}
	out, err := h.call(ctx, "inspect", nil, nil)
	if err != nil {
		return nil, err
	}
	now := time.Now()
	for line := range strings.Lines(out) {
		name, value, _ := strings.Cut(strings.TrimSpace(line), " ")
		if err := h.set(name, value, now); err != nil {
			return nil, fmt.Errorf("read the host's %s: %w", name, err)
		}
	}
	if h.Status != nil && h.Status.Cluster != "" {
		h.Cluster = h.Status.Cluster
		h.HasProject = h.HasProject || h.Status.Spec.Revision > 0 || h.Status.SideProjects > 0
	}
	return h, nil
}

// set records one line of the function inspect.
func (f *Facts) set(name, value string, now time.Time) (err error) {
	flags := map[string]*bool{
		"supported": &f.Supported, "snap": &f.SnapDocker, "own-nginx": &f.OwnNginx, "packaged": &f.Packaged,
		"unfinished": &f.Unfinished, "project": &f.HasProject, "root-socket": &f.RootSocket, "active": &f.Active,
		"light-nginx": &f.LightNginx, "lua-available": &f.LuaAvailable,
	}
	if flag, ok := flags[name]; ok {
		*flag = true
		return nil
	}
	texts := map[string]*string{
		"name": &f.Name, "system": &f.System, "architecture": &f.Architecture, "firewall": &f.Firewall,
		"version": &f.Version, "foreign": &f.Foreign, "cluster": &f.Cluster, "outsider": &f.Outsider,
	}
	if text, ok := texts[name]; ok {
		*text = value
		return nil
	}
	switch name {
	case "free":
		f.FreeKiB, err = strconv.ParseInt(value, 10, 64)
	case "state":
		f.StateKiB, err = strconv.ParseInt(value, 10, 64)
	case "time":
		var seconds int64
		seconds, err = strconv.ParseInt(value, 10, 64)
		f.Ahead = time.Unix(seconds, 0).Sub(now)
	case "packages":
		f.Packages = strings.Fields(value)
	case "site":
		f.Sites = append(f.Sites, value)
	case "setting":
		f.Settings = append(f.Settings, value)
	case "baseline":
		if err := json.Unmarshal([]byte(value), &f.baseline); err != nil {
			return fmt.Errorf("%w; to accept the services as they are, delete %s", err, baselineFile)
		}
	case "status":
		err = json.Unmarshal([]byte(value), &f.Status)
	default:
		err = f.setNetwork(name, value)
	}
	return err
}

func (f *Facts) setNetwork(name, value string) (err error) {
	words := strings.Fields(value)
	switch {
	case name == "outbound":
		f.Outbound, err = netip.ParseAddr(value)
	case name == "advertise":
		err = f.Advertise.UnmarshalText([]byte(value))
	case name == "tunnel":
		f.Tunnel, err = netip.ParsePrefix(value)
	case name == "listener" && len(words) >= 2:
		f.Listeners = append(f.Listeners, Listener{Port: words[0], Program: words[1]})
	case name == "address" && len(words) == 3:
		a := Address{Link: words[0], Kind: words[1]}
		a.Prefix, err = parsePrefix(words[2])
		f.Addresses = append(f.Addresses, a)
	case name == "peer" && len(words) == 3:
		p := Peer{Key: words[0], Endpoint: words[1]}
		p.Address, err = netip.ParseAddr(strings.TrimSuffix(words[2], "/32"))
		f.Peers = append(f.Peers, p)
	default:
		err = fmt.Errorf("unexpected value %q", value)
	}
	return err
}

// parsePrefix also accepts the address of a point-to-point link, which has no length.
func parsePrefix(text string) (netip.Prefix, error) {
	if ip, err := netip.ParseAddr(text); err == nil {
		return netip.PrefixFrom(ip, ip.BitLen()), nil
	}
	return netip.ParsePrefix(text)
}
