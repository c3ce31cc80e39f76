// Package dnszone reads and changes the records of a DNS zone. The
// public address and ACME challenges both use it.
package dnszone

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"strings"
	"time"

	"github.com/libdns/libdns"
	"github.com/libdns/rfc2136"

	"github.com/supervisord/supervisord/internal/base/text"
	"github.com/supervisord/supervisord/internal/state"
)

// callTimeout is the timeout for one operation on a zone.
const callTimeout = 30 * time.Second

// provider is a zone's API. It lacks libdns's SetRecords, which would replace records that others
// own, and GetRecords, which fails if libdns cannot parse any one record of the zone.
type provider interface {
	addresses(ctx context.Context, zone string) ([]libdns.Address, error)
	libdns.RecordAppender
	libdns.RecordDeleter
}

// Zone is a DNS zone at a provider. It is not safe for concurrent use.
type Zone struct {
	name     string
	provider provider
	// at describes the provider in errors.
	at string
}

// Open reads a provider's credentials. client sends the requests to Cloudflare, and
// nil selects the default client.
func Open(ctx context.Context, p state.DNSProvider, client *http.Client) (*Zone, error) {
	z := &Zone{name: p.Zone()}
	var err error
	switch {
	case p.RFC2136 != nil:
		u := &rfc2136.Provider{KeyName: p.RFC2136.KeyName, KeyAlg: p.RFC2136.Algorithm, Server: p.RFC2136.Server}
		u.Key, err = readKey(p.RFC2136.KeyFile)
		z.provider = nameServer{u}
		z.at = u.Server
	case p.Cloudflare != nil:
		var token string
		token, err = readKey(p.Cloudflare.TokenFile)
		z.provider = openCloudflare(token, client)
		z.at = "Cloudflare"
	case p.Route53 != nil:
		z.provider, err = openRoute53(ctx, *p.Route53)
		z.at = "Route 53"
	default:
		return nil, errors.New("no DNS provider is configured")
	}
	if err != nil {
		return nil, fmt.Errorf("key for updates of zone %s: %w", z.name, err)
	}
	return z, nil
}

func readKey(file string) (string, error) {
	data, err := text.ReadFile(file)
	if err != nil {
		return "", err
	}
	words := strings.Fields(string(data))
	if len(words) != 1 {
		return "", fmt.Errorf("%s must contain the key and nothing else", file)
	}
	return words[0], nil
}

// Record is an A or AAAA record if IP is set, and otherwise a TXT record.
type Record struct {
	// Domain is the full name, in lowercase and without a trailing dot.
	Domain string
	IP     netip.Addr
	Text   string
	TTL    time.Duration
}

// Addresses returns the addresses in the zone's A and AAAA records, by domain.
func (z *Zone) Addresses(ctx context.Context) (map[string][]netip.Addr, error) {
	all := map[string][]netip.Addr{}
	err := z.call(ctx, "read", func(ctx context.Context, zone string) error {
		records, err := z.provider.addresses(ctx, zone)
		for _, r := range records {
			domain := strings.ToLower(strings.TrimSuffix(libdns.AbsoluteName(r.Name, zone), "."))
			all[domain] = append(all[domain], r.IP)
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	return all, nil
}

// Add adds records, and leaves others with the same name in place.
func (z *Zone) Add(ctx context.Context, records ...Record) error {
	return z.update(ctx, z.provider.AppendRecords, records)
}

// Delete deletes exactly the given records.
func (z *Zone) Delete(ctx context.Context, records ...Record) error {
	return z.update(ctx, z.provider.DeleteRecords, records)
}

func (z *Zone) update(ctx context.Context, do func(context.Context, string, []libdns.Record) ([]libdns.Record, error), records []Record) error {
	var all []libdns.Record
	for _, r := range records {
		if r.Domain != z.name && !strings.HasSuffix(r.Domain, "."+z.name) {
			return fmt.Errorf("%s is not in zone %s", r.Domain, z.name)
		}
		name := libdns.RelativeName(r.Domain+".", z.name+".")
		if r.IP.IsValid() {
			all = append(all, libdns.Address{Name: name, IP: r.IP, TTL: r.TTL})
		} else {
			all = append(all, libdns.TXT{Name: name, Text: r.Text, TTL: r.TTL})
		}
	}
	if len(all) == 0 {
		return nil
	}
	return z.call(ctx, "update", func(ctx context.Context, zone string) error {
		_, err := do(ctx, zone, all)
		return err
	})
}

func (z *Zone) call(ctx context.Context, verb string, do func(ctx context.Context, zone string) error) (err error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	defer func() {
		// The providers dereference optional fields of responses.
		if r := recover(); r != nil {
			err = fmt.Errorf("unexpected response: %v", r)
		}
		if err != nil {
			err = fmt.Errorf("%s zone %s at %s: %w", verb, z.name, z.at, err)
		}
	}()
	return do(ctx, z.name+".")
}
