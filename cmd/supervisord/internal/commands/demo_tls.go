package commands

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net"
	"net/http"
	"time"

	"github.com/supervisord/supervisord/internal/demo"
	"github.com/supervisord/supervisord/internal/demo/rig"
	"github.com/supervisord/supervisord/supervisor/api"
)

// demoHost is the demo's TLS site. Its certificate is issued by the demo's CA
// and installed with "certs import", because a public CA would require a real
// domain.
const demoHost = "demo.example.com"

// demoSecure is the service behind demoHost.
const demoSecure = `  secure:
    image: %s
    x-ingress: {hosts: [` + demoHost + `], port: 4000, tls: manual, hsts: 1h}
`

// tlsTimeout is the timeout for the TLS site to come up.
const tlsTimeout = 30 * time.Second

// showTLS imports a certificate and polls over TLS until the site serves it.
func showTLS(ctx context.Context, out io.Writer, r *rig.Rig) error {
	ctx, cancel := context.WithTimeout(ctx, tlsTimeout)
	defer cancel()
	ca, err := demo.NewAuthority(time.Now())
	if err != nil {
		return err
	}
	chain, key, err := ca.Issue(demoHost, time.Now())
	if err != nil {
		return err
	}
	began := time.Now()
	if _, err := r.Client.ImportCert(ctx, demoHost, api.ImportCert{Cert: chain, Key: key}); err != nil {
		return fmt.Errorf("import a certificate: %w", err)
	}
	for {
		proto, err := askTLS(ctx, r.Secure, ca.Pool)
		if err == nil {
			fmt.Fprintf(out, "over TLS: https://%s on %s responds over %s with a certificate from the demo CA, %s after the import\n",
				demoHost, r.Secure, proto, time.Since(began).Round(10*time.Millisecond))
			return nil
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("the TLS site is not responding: %w", err)
		case <-time.After(20 * time.Millisecond):
		}
	}
}

// askTLS sends one request and returns the protocol used.
func askTLS(ctx context.Context, address string, trust *x509.CertPool) (string, error) {
	transport := &http.Transport{
		TLSClientConfig: &tls.Config{ServerName: demoHost, RootCAs: trust}, ForceAttemptHTTP2: true,
		DialContext: func(ctx context.Context, network, _ string) (net.Conn, error) {
			var d net.Dialer
			return d.DialContext(ctx, network, address)
		},
	}
	defer transport.CloseIdleConnections()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "https://"+demoHost+"/", nil)
	if err != nil {
		return "", err
	}
	resp, err := transport.RoundTrip(req)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return "", fmt.Errorf("unexpected response %s", resp.Status)
	}
	return resp.Proto, nil
}
