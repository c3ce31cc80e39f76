package state

import (
	"net/netip"
	"slices"
	"time"

	"github.com/supervisord/supervisord/internal/state/stateformat"
)

// Host labels with a meaning to supervisord.
const (
	// LabelPublicIPv4 and LabelPublicIPv6 are the addresses at which clients reach
	// a host.
	LabelPublicIPv4 = "public_ipv4"
	LabelPublicIPv6 = "public_ipv6"
	// LabelZone groups hosts that are close to each other.
	LabelZone = "zone"
)

// PublicAddress is x-supervisor.public_address, which keeps clients pointed at healthy hosts. Either
// Exec or a DNS provider is set.
type PublicAddress struct {
	// Hosts limits the hosts that may be published. Empty means all.
	Hosts []string `json:"hosts,omitempty"`
	// Exec is a program that moves a floating IP, with its leading arguments. It is
	// also passed the name and the address of the host that should get the IP.
	Exec []string `json:"exec,omitempty"`
	// Names are the domains whose A and AAAA records are maintained.
	Names []string      `json:"names,omitempty"`
	TTL   time.Duration `json:"ttl,omitempty"`
	DNSProvider
}

// DNSProvider is a service that hosts a DNS zone. At most one field is set.
type DNSProvider struct {
	RFC2136    *RFC2136    `json:"rfc2136,omitempty"`
	Cloudflare *Cloudflare `json:"cloudflare,omitempty"`
	Route53    *Route53    `json:"route53,omitempty"`
}

// Zone returns the name of the provider's zone, or "" if there is no provider.
func (p DNSProvider) Zone() string {
	switch {
	case p.RFC2136 != nil:
		return p.RFC2136.Zone
	case p.Cloudflare != nil:
		return p.Cloudflare.Zone
	case p.Route53 != nil:
		return p.Route53.Zone
	}
	return ""
}

// Cloudflare is a zone at Cloudflare. TokenFile contains an API token.
type Cloudflare struct {
	Zone      string `json:"zone"`
	TokenFile string `json:"token_file"`
}

// Route53 is a hosted zone at Amazon Route 53.
type Route53 struct {
	Zone string `json:"zone"`
	// HostedZoneID selects one of several hosted zones with the same name.
	HostedZoneID string `json:"hosted_zone_id,omitempty"`
	// CredentialsFile is in the format of ~/.aws/credentials. If it is empty, the
	// AWS SDK's default sources are used, including the instance role.
	CredentialsFile string `json:"credentials_file,omitempty"`
}

// PublicIPs returns the valid addresses in the host's public_ipv4 and public_ipv6 labels.
func (h Host) PublicIPs() []netip.Addr {
	var all []netip.Addr
	for _, label := range []string{LabelPublicIPv4, LabelPublicIPv6} {
		if ip, ok := ParsePublicIP(label, h.Labels[label]); ok {
			all = append(all, ip)
		}
	}
	return all
}

// ParsePublicIP parses the value of LabelPublicIPv4 or LabelPublicIPv6.
func ParsePublicIP(label, value string) (netip.Addr, bool) {
	ip, err := netip.ParseAddr(value)
	rightFamily := ip.Is4() == (label == LabelPublicIPv4) && !ip.Is4In6()
	addressesHost := ip.Zone() == "" && !ip.IsUnspecified() && !ip.IsMulticast()
	return ip, err == nil && rightFamily && addressesHost
}

// Publication is the status of the public address.
type Publication struct {
	// Hosts are the hosts that the address should point to, and Confirmed are the
	// hosts that it was last known to point to. Confirmed is empty while a floating
	// IP is being moved.
	Hosts     []string `json:"hosts,omitempty"`
	Confirmed []string `json:"confirmed,omitempty"`
	// ConfirmedAt is when Confirmed last changed.
	ConfirmedAt time.Time `json:"confirmed_at,omitzero"`
	// Owned lists the IP addresses whose records the cluster may delete: those of its
	// hosts, and earlier ones that may still be published.
	Owned []netip.Addr `json:"owned,omitempty"`
	// Error is the reason the last update failed, and ErrorSince is when updates
	// started failing.
	Error      string    `json:"error,omitempty"`
	ErrorSince time.Time `json:"error_since,omitzero"`
}

// PlanPublication records an update of the public address before it is made, so that
// a later leader can finish it.
type PlanPublication struct {
	Hosts []string     `json:"hosts,omitempty"`
	Owned []netip.Addr `json:"owned,omitempty"`
}

// FinishPublication records the result of an update of the public address.
type FinishPublication struct {
	// Hosts is as in the PlanPublication that was carried out.
	Hosts []string `json:"hosts,omitempty"`
	// Released lists former addresses of hosts whose records are gone.
	Released []netip.Addr `json:"released,omitempty"`
	Error    string       `json:"error,omitempty"`
}

func (cmd PlanPublication) apply(ch *change) error {
	p := &ch.Publication
	if a := ch.Spec.PublicAddress; a == nil {
		*p = Publication{}
	} else if len(a.Exec) > 0 && !slices.Equal(p.Hosts, cmd.Hosts) {
		p.Confirmed = nil
	}
	p.Hosts = slices.Clone(cmd.Hosts)
	p.Owned = slices.Clone(cmd.Owned)
	return nil
}

func (cmd FinishPublication) apply(ch *change) error {
	p := &ch.Publication
	if !slices.Equal(p.Hosts, cmd.Hosts) {
		return refuse("the public address has since been planned for other hosts")
	}
	if cmd.Error != "" {
		if p.Error == "" {
			p.ErrorSince = ch.now
		}
		p.Error = cmd.Error
		return nil
	}
	if !slices.Equal(p.Confirmed, cmd.Hosts) {
		ch.event(Event{Kind: EventAddressPublished, Names: slices.Clone(cmd.Hosts)})
		if ch.Supports(stateformat.Maintenance) {
			p.ConfirmedAt = ch.now
		}
	}
	p.Confirmed = slices.Clone(cmd.Hosts)
	p.Error = ""
	p.ErrorSince = time.Time{}
	p.Owned = slices.DeleteFunc(slices.Clone(p.Owned), func(ip netip.Addr) bool { return slices.Contains(cmd.Released, ip) })
	return nil
}
