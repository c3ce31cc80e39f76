package dnszone

import (
	"cmp"
	"context"
	"net/http"
	"path"

	"github.com/libdns/cloudflare"
	"github.com/libdns/libdns"
)

// cloudflareZone is a zone at Cloudflare.
type cloudflareZone struct {
	*cloudflare.Provider
	client *typeFilter
}

func openCloudflare(token string, client *http.Client) cloudflareZone {
	filter := &typeFilter{client: cmp.Or(client, http.DefaultClient)}
	return cloudflareZone{&cloudflare.Provider{APIToken: token, HTTPClient: filter}, filter}
}

func (z cloudflareZone) addresses(ctx context.Context, zone string) (all []libdns.Address, err error) {
	defer func() { z.client.only = "" }()
	for _, z.client.only = range []string{"A", "AAAA"} {
		records, err := z.GetRecords(ctx, zone)
		if err != nil {
			return nil, err
		}
		for _, r := range records {
			if address, ok := r.(libdns.Address); ok {
				all = append(all, address)
			}
		}
	}
	return all, nil
}

// typeFilter is an HTTP client that limits lists of records to the type only, if that is set.
type typeFilter struct {
	client *http.Client
	only   string
}

func (f *typeFilter) Do(r *http.Request) (*http.Response, error) {
	if f.only != "" && path.Base(r.URL.Path) == "dns_records" {
		query := r.URL.Query()
		query.Set("type", f.only)
		r.URL.RawQuery = query.Encode()
	}
	return f.client.Do(r)
}
