package customers

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/supervisord/supervisord/internal/base/text"
	"github.com/supervisord/supervisord/internal/decide/domains"
	"github.com/supervisord/supervisord/lbconfig"
)

// HTTP implements Network.
type HTTP struct {
	// Resolve returns the addresses of a name.
	Resolve func(ctx context.Context, network, name string) ([]netip.Addr, error)
	// Port is the port on which a CA validates names.
	Port uint16
	// TLSPort is the only port to which a CA follows a redirect to HTTPS.
	TLSPort uint16
}

const (
	readTimeout  = 10 * time.Second
	checkTimeout = 5 * time.Second
	// maxList allows for the longest list with the longest names.
	maxList = 2 << 20
	// maxAddresses is the number of a name's addresses that are checked.
	maxAddresses = 16
)

// get requests a path from an origin. It uses no proxy, follows no redirect, and reads at most limit+1 bytes.
func get(ctx context.Context, origin, host, path string, header http.Header, limit int64) (*http.Response, string, error) {
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, origin+path, nil)
	if err != nil {
		return nil, "", err
	}
	r.Host = host
	r.Header = header
	r.Header.Set("User-Agent", "supervisord")
	// With keep-alive, a server must mark the end of its response.
	transport := &http.Transport{DisableCompression: true, MaxResponseHeaderBytes: 64 << 10}
	// Only a check uses TLS. Like the CA, it accepts any certificate, because the name may have none yet.
	transport.TLSClientConfig = &tls.Config{ServerName: host, InsecureSkipVerify: true}
	defer transport.CloseIdleConnections()
	response, err := transport.RoundTrip(r)
	if err != nil {
		return nil, "", cause(ctx, err)
	}
	defer response.Body.Close()
	body, err := io.ReadAll(io.LimitReader(response.Body, limit+1))
	if err != nil {
		return nil, "", fmt.Errorf("the response is incomplete: %w", cause(ctx, err))
	}
	return response, string(body), nil
}

// cause returns an error without the local port, so that a lasting failure has the same text each time.
func cause(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return errors.New("timed out")
	}
	if op, ok := errors.AsType[*net.OpError](err); ok {
		return op.Err
	}
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return errors.New("the connection was closed")
	}
	// Other errors quote the server's data.
	return errors.New("invalid HTTP response")
}

// Read implements Network.
func (HTTP) Read(ctx context.Context, address string, site lbconfig.Ingress) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	response, body, err := get(ctx, "http://"+address, site.HealthHost(), site.Domains.Path, listHeader(site), maxList)
	switch {
	case err != nil:
	case response.StatusCode != http.StatusOK:
		err = fmt.Errorf("status %d", response.StatusCode)
	case len(body) > maxList:
		err = fmt.Errorf("the response is larger than %d MiB", maxList>>20)
	case response.ContentLength < 0 && len(response.TransferEncoding) == 0:
		err = errors.New("the response may be truncated, because it has neither Content-Length nor chunked encoding")
	default:
		return body, nil
	}
	return "", fmt.Errorf("read the list: %w", err)
}

// listHeader returns the headers of a request for the list. The application may require a secret in them.
func listHeader(site lbconfig.Ingress) http.Header {
	// Without X-Forwarded-Proto, many applications redirect to HTTPS.
	header := http.Header{"X-Forwarded-Proto": {"https"}}
	for _, configured := range []map[string]string{site.RequestHeaders, site.Health.Headers} {
		for name, value := range configured {
			if value != "" {
				header.Set(name, value)
			}
		}
	}
	header.Set("Accept", "text/plain")
	header.Del("Accept-Encoding")
	return header
}

// checkPath starts the path of a check. nginx forwards it to the daemon like a challenge.
const checkPath = "/.well-known/acme-challenge/supervisord-check-"

// proof returns the response to a check. Any host can compute it, so a check needs no commit.
func proof(cluster, path string) string {
	sum := sha256.Sum256([]byte(cluster + path))
	return hex.EncodeToString(sum[:])
}

// WithChecks responds to checks, and passes other requests to next. cluster returns the cluster's ID.
func WithChecks(next http.Handler, cluster func() string) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !strings.HasPrefix(r.URL.Path, checkPath) {
			next.ServeHTTP(w, r)
			return
		}
		// The leader repeats a check whose response is lost.
		_, _ = io.WriteString(w, proof(cluster(), r.URL.Path))
	})
}

// Check implements Network. The CA may use any of the name's addresses, so all of them must lead to the cluster.
func (h HTTP) Check(ctx context.Context, cluster string, site lbconfig.Ingress, name string) string {
	addresses, err := h.addresses(ctx, name)
	if dns, ok := errors.AsType[*net.DNSError](err); (ok && dns.IsNotFound) || (err == nil && len(addresses) == 0) {
		return "it has no A, AAAA or CNAME record"
	} else if err != nil {
		return "its DNS lookup fails"
	}
	// health.host need not be a name of the site, and is often localhost.
	site.Health.Host = ""
	// Without the site's own addresses, the check is only stricter.
	own, _ := h.addresses(ctx, site.HealthHost())
	passed := false
	excused := ""
	for _, a := range addresses[:min(len(addresses), maxAddresses)] {
		ours := slices.Contains(own, a)
		// A customer must not make the leader connect to the hosts' private networks.
		if !isPublic(a) && !ours {
			return fmt.Sprintf("it resolves to %s, which is not a public address", a)
		}
		reached, status, err := h.fetchProof(ctx, cluster, name, a)
		switch {
		case reached:
			passed = true
		case !ours && err == nil:
			return fmt.Sprintf("it resolves to %s, where another server responds", a)
		case !ours:
			return fmt.Sprintf("it resolves to %s, where port %d does not respond: %s", a, h.Port, text.Error(err, 100))
		case err != nil:
			// One of the site's own hosts may be down, or the leader may lack IPv6.
			excused = domains.TeamFault(a.String(), fmt.Sprintf("port %d does not respond: %s", h.Port, text.Error(err, 100)))
		case status >= http.StatusInternalServerError:
			// nginx runs without its daemon, so the CA's request could fail too.
			return domains.TeamFault(a.String(), fmt.Sprintf("that host responds with status %d", status))
		default:
			return domains.TeamFault(a.String(), "another server responds there")
		}
	}
	if passed {
		return ""
	}
	return excused
}

func (h HTTP) addresses(ctx context.Context, name string) ([]netip.Addr, error) {
	if name == "" {
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	// The final dot turns off the search domains.
	all, err := h.Resolve(ctx, "ip", name+".")
	for n, a := range all {
		all[n] = a.Unmap()
	}
	slices.SortFunc(all, netip.Addr.Compare)
	return slices.Compact(all), err
}

func (h HTTP) fetchProof(ctx context.Context, cluster, name string, a netip.Addr) (reached bool, status int, err error) {
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	path := checkPath + rand.Text()
	want := proof(cluster, path)
	response, body, err := get(ctx, "http://"+netip.AddrPortFrom(a, h.Port).String(), name, path, http.Header{}, int64(len(want)))
	if err == nil && redirectsToHTTPS(response, name, path) {
		response, body, err = get(ctx, "https://"+netip.AddrPortFrom(a, h.TLSPort).String(), name, path, http.Header{}, int64(len(want)))
		if err != nil {
			return false, 0, fmt.Errorf("after its redirect to HTTPS: %w", err)
		}
	}
	if err != nil {
		return false, 0, err
	}
	return body == want, response.StatusCode, nil
}

// redirectsToHTTPS reports whether a response is a redirect that changes only the scheme.
func redirectsToHTTPS(response *http.Response, name, path string) bool {
	target := response.Header.Get("Location")
	same := strings.EqualFold(target, "https://"+name+path) || strings.EqualFold(target, "https://"+name+":443"+path)
	return response.StatusCode/100 == 3 && same
}

func isPublic(a netip.Addr) bool {
	// Some providers and VPNs use the shared address space (RFC 6598) as a private network.
	return a.IsGlobalUnicast() && !a.IsPrivate() && !netip.MustParsePrefix("100.64.0.0/10").Contains(a)
}
