package setup

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/supervisor/api"
)

const current = "0.21.0+bbbbbbbb"

// bare returns servers with a public address, a provider's anchor address and a private network.
func bare(count int) (hosts []*Host) {
	for n := 1; n <= count; n++ {
		prefix := func(format string) netip.Prefix { return netip.MustParsePrefix(fmt.Sprintf(format, n)) }
		name := fmt.Sprint("h", n)
		hosts = append(hosts, &Host{URL: "ssh://" + name,
			Name: name, Supported: true, Architecture: "amd64", FreeKiB: 10 << 20, Outbound: prefix("203.0.113.%d/24").Addr(),
			Addresses: []Address{
				{"eth0", "ethernet", prefix("203.0.113.%d/24")}, {"eth0", "ethernet", prefix("10.19.0.%d/16")},
				{"docker0", "bridge", netip.MustParsePrefix("172.17.0.1/16")}, {"eth1", "ethernet", prefix("10.0.0.%d/32")},
			}})
	}
	return hosts
}

// form makes hosts a cluster on their private addresses, which the first host leads.
func form(hosts []*Host, version string) []*Host {
	var members []api.Host
	for _, h := range hosts {
		h.Advertise = netip.AddrPortFrom(h.Addresses[3].Prefix.Addr(), 7946)
		members = append(members, api.Host{Name: h.Name, Peer: h.Advertise.String(), Version: version, State: api.HostReady})
	}
	for n, h := range hosts {
		h.Cluster = "c1"
		h.Version = version
		h.HasProject = true
		h.Status = &api.Status{Host: h.Name, Version: version, Connected: true, Hosts: members, Raft: api.Raft{IsLeader: n == 0}}
	}
	return hosts
}

// exposed moves a cluster to its public addresses.
func exposed(hosts []*Host) []*Host {
	for _, h := range hosts {
		h.Advertise = netip.AddrPortFrom(h.Outbound, 7946)
	}
	return hosts
}

// behindNAT leaves the first host only its address on the private network.
func behindNAT(hosts []*Host) []*Host {
	hosts[0].Outbound = hosts[0].Addresses[3].Prefix.Addr()
	return hosts
}

// disruptions lists the steps that start, restart or verify a daemon.
func disruptions(p *Plan) string {
	var all []string
	for _, s := range p.Steps {
		switch s.Action {
		case Install, Verify, Upgrade:
			all = append(all, fmt.Sprint(s.Action, " ", s.Host.Name))
		case Advertise, Join:
			all = append(all, fmt.Sprint(s.Action, " ", p.Addresses[s.Host].Addr()))
		}
	}
	return strings.Join(all, ", ")
}

func TestPlans(t *testing.T) {
	for name, c := range map[string]struct {
		hosts   int
		arrange func([]*Host, *Options)
		want    string
	}{
		"one host":        {1, func(_ []*Host, o *Options) { o.WireGuard = true }, "install h1"},
		"private network": {2, func([]*Host, *Options) {}, "install h1, install h2, advertise 10.0.0.1, join 10.0.0.2"},
		"one host lacks the private network": {
			2, func(h []*Host, _ *Options) { h[1].Addresses = h[1].Addresses[:3] }, "install h1, install h2, advertise 10.79.46.1, join 10.79.46.2",
		},
		"separate private networks": {2, func(h []*Host, _ *Options) {
			h[1].Addresses[3].Prefix = netip.MustParsePrefix("192.168.0.2/24")
		}, "install h1, install h2, advertise 10.79.46.1, join 10.79.46.2"},
		"resume the tunnel between separate private networks": {2, func(h []*Host, _ *Options) {
			h[1].Addresses[3].Prefix = netip.MustParsePrefix("192.168.0.2/24")
			h[1].Tunnel = netip.MustParsePrefix("10.79.46.2/24")
			h[1].Addresses = append(h[1].Addresses, Address{tunnelLink, "wireguard", h[1].Tunnel})
		}, "install h1, install h2, advertise 10.79.46.1, join 10.79.46.2"},
		"a public network that the user has selected": {2, func(_ []*Host, o *Options) {
			o.Network = netip.MustParsePrefix("0.0.0.0/0")
		}, "install h1, install h2, advertise 203.0.113.1, join 203.0.113.2"},
		"a single host on a public address grows": {2, func(h []*Host, _ *Options) {
			form(h[:1], current)[0].Advertise = netip.MustParseAddrPort("203.0.113.1:7946")
		}, "install h2, advertise 10.79.46.1, join 10.79.46.2"},
		"nothing to do":          {3, func(h []*Host, _ *Options) { form(h, current) }, ""},
		"new host listed first":  {3, func(h []*Host, _ *Options) { form(h[1:], current) }, "install h1, join 10.0.0.1"},
		"leader last":            {3, func(h []*Host, _ *Options) { form(h, "0.9.0") }, "upgrade h2, upgrade h3, upgrade h1"},
		"version without number": {1, func(h []*Host, _ *Options) { form(h, "94040741") }, "upgrade h1"},
		"unhealthy host first":   {3, func(h []*Host, _ *Options) { form(h, "0.9.0")[2].Status.Connected = false }, "upgrade h3, upgrade h2, upgrade h1"},
		"stopped daemon first":   {3, func(h []*Host, _ *Options) { form(h, "0.9.0")[2].Status = nil }, "install h3, upgrade h2, upgrade h1"},
		"binary without restart": {2, func(h []*Host, _ *Options) { form(h, current)[1].Status.Version = "0.9.0" }, "upgrade h2"},
		"Lua was not installed":  {2, func(h []*Host, _ *Options) { form(h, current)[1].LuaAvailable = true }, "upgrade h2"},
		"move to a private network": {2, func(h []*Host, o *Options) {
			exposed(form(h, current))
			o.Network = netip.MustParsePrefix("10.0.0.0/24")
		}, "advertise 10.0.0.2, advertise 10.0.0.1"},
		"resume the move to a tunnel": {2, func(h []*Host, _ *Options) {
			form(h, current)[1].Advertise = netip.MustParseAddrPort("10.9.0.1:7946")
			h[1].Tunnel = netip.MustParsePrefix("10.9.0.1/24")
		}, "advertise 10.9.0.2"},
	} {
		hosts := bare(c.hosts)
		o := Options{Version: current}
		c.arrange(hosts, &o)
		if p := Decide(hosts, o); len(p.Failures)+len(p.Questions) > 0 || disruptions(p) != c.want {
			t.Errorf("%s: steps %q, failures %v, questions %q, want %q", name, disruptions(p), p.Failures, p.Questions, c.want)
		}
	}
}

func TestFailedCheckPreventsAllSteps(t *testing.T) {
	for want, arrange := range map[string]func([]*Host){
		"lacks apt":                  func(h []*Host) { h[1].Supported = false },
		"also named h1":              func(h []*Host) { h[1].Name = "h1" },
		"MiB free":                   func(h []*Host) { h[1].FreeKiB = 1 << 20 },
		"apache2 listens on port 80": func(h []*Host) { h[1].Listeners = []Listener{{"80", "apache2"}} },
		"clock is 1h0m0s away":       func(h []*Host) { h[1].Ahead = -time.Hour },
		"reports no status":          func(h []*Host) { h[1].Active = true },
		"is a snap":                  func(h []*Host) { h[1].SnapDocker = true },
		"lacks the modules":          func(h []*Host) { h[1].LightNginx = true },
		"another program":            func(h []*Host) { h[1].Foreign = "/usr/local/bin/supervisord" },
		"newer than this client":     func(h []*Host) { h[1].Version = "v1.0.0-rc.1" },
		"another cluster":            func(h []*Host) { form(h, current)[1].Cluster = "c2" },
		"also has the address":       func(h []*Host) { behindNAT(h)[1].Addresses[3] = h[0].Addresses[3] },
		"no address on the network":  func(h []*Host) { behindNAT(h)[1].Addresses[3].Prefix = netip.MustParsePrefix("192.168.0.2/24") },
		"another host named h2":      func(h []*Host) { form([]*Host{h[0], bare(2)[1]}, current) },
	} {
		hosts := bare(2)
		arrange(hosts)
		p := Decide(hosts, Options{Version: current})
		if text := fmt.Sprint(p.Failures); len(p.Steps) > 0 || !strings.HasPrefix(text, "[ssh://h2: ") || !strings.Contains(text, want) {
			t.Errorf("%d steps and failures %s, want %q", len(p.Steps), text, want)
		}
	}
}

func TestPlainTextClusterNeedsAChoice(t *testing.T) {
	for want, o := range map[string]Options{
		"":                       {},
		"upgrade h2, upgrade h1": {Network: netip.MustParsePrefix("0.0.0.0/0")},
		"upgrade h2, upgrade h1, advertise 10.79.46.2, advertise 10.79.46.1": {WireGuard: true},
	} {
		o.Version = current
		p := Decide(exposed(form(bare(2), "0.9.0")), o)
		if disruptions(p) != want || strings.Contains(fmt.Sprint(p.Failures), "plain text") != (want == "") {
			t.Errorf("%+v: steps %q, failures %v, want %q", o, disruptions(p), p.Failures, want)
		}
	}
}

func TestOnlyALostHostMayBeUnlistedWhenAHostJoins(t *testing.T) {
	all := bare(4)
	form(all[:3], current)
	listed := slices.Delete(slices.Clone(all), 2, 3)
	if p := Decide(listed, Options{Version: current}); !strings.Contains(fmt.Sprint(p.Failures), "h3 also belongs") {
		t.Errorf("failures: %v", p.Failures)
	}
	all[0].Status.Hosts[2].State = api.HostLost
	if p := Decide(listed, Options{Version: current}); disruptions(p) != "install h4, join 10.0.0.4" {
		t.Errorf("steps %q, failures %v", disruptions(p), p.Failures)
	}
	if p := Decide(listed, Options{Version: "0.22.0"}); !strings.Contains(fmt.Sprint(p.Failures), "h3 is lost") {
		t.Errorf("failures of an upgrade: %v", p.Failures)
	}
}

func TestTunnelKeepsLostHostAndDropsRemovedHost(t *testing.T) {
	hosts := bare(2)
	first := form(hosts[:1], current)[0]
	first.Tunnel = netip.MustParsePrefix("10.9.0.1/24")
	first.Advertise = netip.MustParseAddrPort("10.9.0.1:7946")
	first.Peers = []Peer{{Key: "lost", Address: netip.MustParseAddr("10.9.0.2")}, {Key: "removed", Address: netip.MustParseAddr("10.9.0.3")}}
	first.Status.Hosts = append(first.Status.Hosts, api.Host{Name: "h9", Peer: "10.9.0.2:7946", State: api.HostLost})
	text := Decide(hosts, Options{Version: current}).tunnelConfiguration(first, map[*Host]string{hosts[1]: "new"})
	added := strings.Contains(text, "new\nEndpoint = 203.0.113.2:7946\nAllowedIPs = 10.9.0.3/32")
	if !added || !strings.Contains(text, "lost") || strings.Contains(text, "removed") {
		t.Error(text)
	}
}

func TestSitesAndUnorderedBuildsNeedConsent(t *testing.T) {
	hosts := bare(2)
	form(hosts[:1], "0.21.0+aaaaaaaa")
	hosts[1].Sites = []string{"/etc/nginx/conf.d/blog.conf"}
	q := Decide(hosts, Options{Version: current}).Questions
	if len(q) != 2 || !strings.Contains(q[0], "older build") || !strings.Contains(q[1], "blog.conf") {
		t.Errorf("questions: %q", q)
	}
}

func TestUnverifiedHostComesFirst(t *testing.T) {
	private := netip.MustParsePrefix("10.0.0.0/24")
	for want, arrange := range map[string]func([]*Host, *Options){
		"verify h1":                              func([]*Host, *Options) {},
		"install h1, verify h1":                  func(h []*Host, _ *Options) { h[0].Status = nil },
		"upgrade h1, upgrade h2":                 func(_ []*Host, o *Options) { o.Version = "0.22.0" },
		"advertise 10.0.0.1, advertise 10.0.0.2": func(_ []*Host, o *Options) { o.Network = private },
		"verify h1, upgrade h2, advertise 10.0.0.1, advertise 10.0.0.2": func(h []*Host, o *Options) {
			h[1].Status.Version = "0.9.0"
			o.Network = private
		},
	} {
		hosts := form(bare(2), current)
		hosts[0].baseline = baseline{}
		o := Options{Version: current}
		if arrange(hosts, &o); o.Network.IsValid() {
			exposed(hosts)
		}
		if got := disruptions(Decide(hosts, o)); got != want {
			t.Errorf("steps %q, want %q", got, want)
		}
	}
}

func TestOnlyInternetAddressesArePublic(t *testing.T) {
	for network, want := range map[string]bool{"203.0.113.": true, "10.0.0.": false, "100.64.0.": false, "198.18.0.": false} {
		hosts := bare(2)
		for n, h := range hosts {
			h.Outbound = netip.MustParseAddr(fmt.Sprint(network, n+1))
		}
		if got := len(Decide(exposed(form(hosts, current)), Options{Version: current}).Failures) > 0; got != want {
			t.Errorf("%s0/24: got %t", network, got)
		}
	}
}

func TestContextMayListRemovedHosts(t *testing.T) {
	hosts := bare(3)
	form(hosts[:2], current)
	for name, listed := range map[string][]*Host{"reset": hosts, "gone": {nil, hosts[0], hosts[1]}} {
		if got := Members(listed); !slices.Equal(got, hosts[:2]) {
			t.Errorf("with a removed host that is %s: %d members, want 2", name, len(got))
		}
	}
	if got := Members([]*Host{hosts[0], nil}); got != nil {
		t.Errorf("%d members, although one could not be inspected", len(got))
	}
}

func TestRollingUpgradeStartsAtTheFloor(t *testing.T) {
	for _, tc := range []struct {
		hosts    int
		from     string
		rejected bool
	}{{3, "0.21.2+95aedb0c", true}, {3, "c7aaaa7", true}, {3, "1.0.0-rc.1+c14d5adf", false}, {1, "0.21.2+95aedb0c", false}} {
		p := Decide(form(bare(tc.hosts), tc.from), Options{Version: "1.0.0-rc.1.3+bbbbbbbb"})
		if text := fmt.Sprint(p.Failures); strings.Contains(text, "needs 1.0.0-rc.1") != tc.rejected || (len(p.Steps) == 0) != tc.rejected {
			t.Errorf("%+v: %d steps and failures %s", tc, len(p.Steps), text)
		}
	}
}
