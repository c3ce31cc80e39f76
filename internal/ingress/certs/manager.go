package certs

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"reflect"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/caddyserver/certmagic"
	"github.com/mholt/acmez/v3"
	"github.com/mholt/acmez/v3/acme"
	"go.uber.org/zap"

	"github.com/supervisord/supervisord/internal/base/program"
	"github.com/supervisord/supervisord/internal/base/text"
)

// Settings selects the CA and the challenge type.
type Settings struct {
	// CA is the ACME directory URL, and Email is the account's contact address.
	CA, Email string
	// Roots holds the PEM root certificates for verifying the CA's TLS
	// connection. If it is empty, the system roots are used.
	Roots string
	// DNS configures DNS challenges. If it is nil, HTTP challenges are used.
	DNS *DNS
	// Profile is the name of one of the CA's certificate profiles, or "" for its default.
	Profile string
	// EABKeyID and EABKeyFile bind the ACME account to an existing account with the
	// CA (RFC 8555, section 7.3.4). The file contains the HMAC key in base64url.
	EABKeyID, EABKeyFile string
}

// Options configures a Manager.
type Options struct {
	Store Store
	// Challenge is the "IP:port" on which this process responds to challenges;
	// see Manager.ServeHTTP. It must be bound before the first order.
	Challenge string
	Log       *slog.Logger
}

// orderWithin is the timeout for one order attempt.
const orderWithin = 3 * time.Minute

// orderTimeout is orderWithin plus the time that setting a DNS record takes.
func orderTimeout(s Settings) time.Duration {
	if s.DNS == nil {
		return orderWithin
	}
	return orderWithin + program.Timeout + s.DNS.Wait
}

// Manager orders certificates. It is safe for concurrent use.
type Manager struct {
	Options
	cache *certmagic.Cache
	zap   *zap.Logger

	// waiting counts the challenge requests that are waiting for a response.
	waiting atomic.Int32
	// dnsUpdates is shared by all DNS solvers.
	dnsUpdates sync.Mutex

	mu sync.Mutex
	// clients caches the clients for the latest settings, so that connections
	// are reused. The key is true for rehearsals.
	clients map[bool]client
}

type client struct {
	settings Settings
	eab      acme.EAB
	config   *certmagic.Config
	issuer   *certmagic.ACMEIssuer
}

var errNoCache = errors.New("no certificate is served from memory")

// NewManager returns a Manager. The caller must Close it.
func NewManager(o Options) *Manager {
	m := &Manager{Options: o, zap: zap.New(toSlog{o.Log}), clients: map[bool]client{}}
	// certmagic requires a cache, which stays empty because we never load into
	// it.
	m.cache = certmagic.NewCache(certmagic.CacheOptions{
		GetConfigForCert: func(certmagic.Certificate) (*certmagic.Config, error) { return nil, errNoCache },
		Logger:           m.zap,
	})
	return m
}

// Close stops certmagic's background work.
func (m *Manager) Close() { m.cache.Stop() }

// dueKey is the context key for the due function passed to Order.
type dueKey struct{}

// Order makes one attempt to order a certificate for a host name and saves it
// in the Store. Once it holds the lock, it calls due to check that the order is
// still needed, because another host may have completed it meanwhile. The error
// is a *Failure if the CA was contacted, and otherwise explains why it was not.
func (m *Manager) Order(ctx context.Context, s Settings, name string, renew bool, due func() error) error {
	ctx, cancel := context.WithTimeout(context.WithValue(ctx, dueKey{}, due), orderTimeout(s))
	defer cancel()
	c, err := m.client(s, false)
	if err != nil {
		return err
	}
	if renew {
		err = m.renew(ctx, c, name)
	} else {
		err = c.config.ObtainCertSync(ctx, name)
	}
	return asFailure(err)
}

// renew orders a certificate that replaces the current one (RFC 9773). A CA rejects
// the replacement if another account ordered the current certificate, as happens after
// a change of email address, and some report an internal error if they cannot find that
// certificate. renew then places an ordinary order.
func (m *Manager) renew(ctx context.Context, c client, name string) error {
	err := c.config.RenewCertSync(ctx, name, true)
	p, ok := errors.AsType[acme.Problem](err)
	if !ok || p.Status == http.StatusTooManyRequests || !strings.Contains(err.Error(), "creating new order") {
		return err
	}
	m.Log.InfoContext(ctx, "the CA rejected a replacement order; placing an ordinary order", "name", name, "err", problemText(p))
	if c, err = m.newClient(c.settings, c.eab, false); err != nil {
		return err
	}
	c.config.DisableARI = true
	return c.config.RenewCertSync(ctx, name, true)
}

// Rehearse orders a certificate for a host name and discards it.
func (m *Manager) Rehearse(ctx context.Context, s Settings, name string) error {
	ctx, cancel := context.WithTimeout(ctx, orderTimeout(s))
	defer cancel()
	c, err := m.client(s, true)
	if err != nil {
		return err
	}
	return asFailure(c.config.ObtainCertSync(ctx, name))
}

// RenewalTime queries the CA for a certificate's renewal window (RFC 9773) and
// returns a random time within it. It returns the zero time if the CA provides
// no window.
func (m *Manager) RenewalTime(ctx context.Context, s Settings, chain []byte) (time.Time, error) {
	leaf, err := leafOf(chain)
	if err != nil {
		return time.Time{}, err
	}
	c, err := m.client(s, false)
	if err != nil {
		return time.Time{}, err
	}
	var cert certmagic.Certificate
	cert.Leaf = leaf
	info, err := c.issuer.GetRenewalInfo(ctx, cert)
	if err != nil || !info.HasWindow() {
		return time.Time{}, asFailure(err)
	}
	return info.SelectedTime, nil
}

// client returns the client for the settings, recreating it if they have
// changed.
func (m *Manager) client(s Settings, rehearsal bool) (client, error) {
	var eab acme.EAB
	if s.EABKeyID != "" {
		key, err := text.ReadFile(s.EABKeyFile)
		if err != nil {
			return client{}, fmt.Errorf("read x-supervisor.tls.eab.key_file: %w", err)
		}
		eab = acme.EAB{KeyID: s.EABKeyID, MACKey: strings.TrimRight(strings.TrimSpace(string(key)), "=")}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if c, ok := m.clients[rehearsal]; ok && c.eab == eab && reflect.DeepEqual(c.settings, s) {
		return c, nil
	}
	c, err := m.newClient(s, eab, rehearsal)
	if err != nil {
		return client{}, err
	}
	m.clients[rehearsal] = c
	return c, nil
}

func (m *Manager) newClient(s Settings, eab acme.EAB, rehearsal bool) (client, error) {
	host, port, err := net.SplitHostPort(m.Challenge)
	if err != nil {
		return client{}, fmt.Errorf("ACME challenge address: %w", err)
	}
	number, err := strconv.Atoi(port)
	if err != nil {
		return client{}, fmt.Errorf("ACME challenge address: %w", err)
	}
	var roots *x509.CertPool
	if s.Roots != "" {
		roots = x509.NewCertPool()
		if !roots.AppendCertsFromPEM([]byte(s.Roots)) {
			return client{}, errors.New("the CA roots contain no PEM certificate")
		}
	}
	var dns acmez.Solver
	if s.DNS != nil {
		dns = dnsSolver{*s.DNS, &m.dnsUpdates}
	}
	// Set every field, because unset fields fall back to certmagic's
	// process-wide defaults.
	config := certmagic.New(m.cache, certmagic.Config{
		RenewalWindowRatio:  1.0 / 3,
		KeySource:           certmagic.StandardKeyGenerator{KeyType: certmagic.P256},
		Storage:             newStorage(m.Store, s.CA, "", rehearsal),
		OCSP:                certmagic.OCSPConfig{DisableStapling: true},
		OnEvent:             recheckDue,
		DisableStorageCheck: true,
		Logger:              m.zap,
	})
	issuer := certmagic.NewACMEIssuer(config, certmagic.ACMEIssuer{
		CA: s.CA, Profile: s.Profile, Email: s.Email, Agreed: true, TrustedRoots: roots,
		DisableTLSALPNChallenge: true, DNS01Solver: dns,
		// certmagic sees that this address is already in use, by this process,
		// and does not start its own listener.
		ListenHost: host, AltHTTPPort: number,
		CertObtainTimeout: orderWithin, Logger: m.zap,
	})
	// certmagic sends no replacement order to a test CA, and defaults to Let's Encrypt's.
	issuer.TestCA = ""
	if eab.KeyID != "" {
		issuer.ExternalAccount = &eab
	}
	config.Storage.(*storage).issuer = issuer.IssuerKey()
	config.Issuers = []certmagic.Issuer{issuer}
	return client{s, eab, config, issuer}, nil
}

// recheckDue rechecks, with the lock held, that the order is still due.
func recheckDue(ctx context.Context, event string, _ map[string]any) error {
	if due, ok := ctx.Value(dueKey{}).(func() error); ok && event == "cert_obtaining" && due != nil {
		return due()
	}
	return nil
}
