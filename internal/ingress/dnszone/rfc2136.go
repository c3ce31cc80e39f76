package dnszone

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"time"

	"github.com/libdns/libdns"
	"github.com/libdns/rfc2136"
	"github.com/miekg/dns"
)

// nameServer is a zone on a server that accepts dynamic updates.
type nameServer struct{ *rfc2136.Provider }

// addresses transfers the zone.
func (s nameServer) addresses(ctx context.Context, zone string) (all []libdns.Address, err error) {
	conn, err := (&net.Dialer{}).DialContext(ctx, "tcp", s.Server)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	// Closing the connection interrupts the transfer, which reports the failure.
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()

	key := dns.Fqdn(s.KeyName)
	request := new(dns.Msg).SetAxfr(zone).SetTsig(key, dns.Fqdn(s.KeyAlg), 300, time.Now().Unix())
	transfer := dns.Transfer{Conn: &dns.Conn{Conn: conn}, TsigSecret: map[string]string{key: s.Key}}
	parts, err := transfer.In(request, s.Server)
	if err != nil {
		return nil, fmt.Errorf("start the zone transfer: %w", err)
	}
	for part := range parts {
		if part.Error != nil {
			return nil, fmt.Errorf("zone transfer: %w", part.Error)
		}
		for _, record := range part.RR {
			var ip net.IP
			switch r := record.(type) {
			case *dns.A:
				ip = r.A.To4()
			case *dns.AAAA:
				ip = r.AAAA
			}
			if address, ok := netip.AddrFromSlice(ip); ok {
				all = append(all, libdns.Address{Name: record.Header().Name, IP: address})
			}
		}
	}
	return all, nil
}
