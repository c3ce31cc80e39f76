package certs

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig"
)

// served is the certificate served for a host name.
type served struct {
	// fingerprint identifies the certificate in the state. It is empty for a
	// self-signed certificate.
	fingerprint string
	pair        Pair
	staple      bool
}

// Certify implements agent.Certifier. It adds a certificate from the state to
// the configuration only if the certificate may be served. Otherwise the
// previous certificate stays active, which is either the last valid one or a
// self-signed one.
func (k *Certifier) Certify(ctx context.Context, c state.Cluster, cfg lbconfig.Config) lbconfig.Config {
	if c.Spec.TLS != nil {
		cfg.Challenge = k.challenges.Addr().String()
	}
	now := k.cluster.Now()
	secure := map[string]state.SecureHost{}
	for h := range c.SecureHosts() {
		secure[h.Name] = h
	}
	k.mu.Lock()
	maps.DeleteFunc(k.problems, func(name, _ string) bool { return secure[name].Name == "" && c.ProjectChanges > 0 })
	k.mu.Unlock()
	for n, site := range cfg.Sites {
		if site.Ingress.TLS == "" {
			continue
		}
		if cfg.Fallback.Chain == "" {
			k.listenTLS(ctx, c, &cfg, now)
		}
		var trusted []string
		for _, h := range site.Ingress.Hosts {
			name := strings.ToLower(h)
			s, err := k.choose(ctx, c, cmp.Or(secure[name], state.SecureHost{Name: name}), now)
			if err != nil {
				k.log.WarnContext(ctx, "a site has no certificate and keeps its previous configuration", "host", h, "err", err)
				continue
			}
			cfg.Sites[n].Certificates = append(cfg.Sites[n].Certificates, lbconfig.Certificate{
				Hosts: []string{name}, Chain: s.pair.Chain, Key: s.pair.Key, Staple: s.staple,
			})
			if s.fingerprint != "" {
				trusted = append(trusted, name)
			} else if c.ServesPlain(secure[name]) {
				cfg.Sites[n].Plain = append(cfg.Sites[n].Plain, name)
			}
		}
		// Browsers remember the redirect, which must not lead from a working name to one without a certificate.
		if len(trusted) > 0 && !slices.Contains(trusted, strings.ToLower(site.Ingress.Canonical)) {
			cfg.Sites[n].Ingress.Canonical = ""
		}
	}
	return k.serving.Configure(cfg)
}

// listenTLS sets the TLS listen addresses and the fallback certificate for
// unknown host names.
func (k *Certifier) listenTLS(ctx context.Context, c state.Cluster, cfg *lbconfig.Config, now time.Time) {
	cfg.ListenTLS = k.listen
	if len(c.Spec.Nginx.ListenTLS) > 0 {
		cfg.ListenTLS = c.Spec.Nginx.ListenTLS
	}
	p, err := k.files.SelfSigned("", now)
	if err != nil {
		k.log.WarnContext(ctx, "cannot create a certificate for unknown names", "err", err)
		return
	}
	cfg.Fallback = lbconfig.Certificate{Chain: p.Chain, Key: p.Key}
}

// choose selects the certificate for a host name: its own or that of the
// enclosing wildcard, if either may be served.
func (k *Certifier) choose(ctx context.Context, c state.Cluster, h state.SecureHost, now time.Time) (served, error) {
	host, names := h.Name, []string{h.Name, h.Wildcard()}
	if _, covered := c.CoveringCertificate(h, now); covered {
		// The name's own certificate is no longer renewed.
		names = []string{h.Wildcard(), h.Name}
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	last, had := k.served[host]
	why := ""
	for _, name := range names {
		cert, ok := c.Certificates.Get(name)
		if !ok {
			continue
		}
		if had && cert.Fingerprint == last.fingerprint {
			delete(k.problems, host)
			return last, nil
		}
		s, err := k.install(cert, host, now)
		if err == nil {
			k.served[host] = s
			delete(k.problems, host)
			k.log.InfoContext(ctx, "a hostname is served with another certificate",
				"host", host, "of", cert.Name, "issuer", cert.Issuer, "until", cert.NotAfter)
			return s, nil
		}
		why = err.Error()
	}
	if why != k.problems[host] {
		delete(k.problems, host)
		if why != "" {
			k.problems[host] = why
			k.log.WarnContext(ctx, "cannot serve a certificate, the previous one stays active", "host", host, "err", why)
		}
	}
	if had && last.fingerprint != "" {
		return last, nil
	}
	s, err := k.previousCertificate(host, now)
	if err == nil {
		k.served[host] = s
	}
	return s, err
}

// install validates a certificate from the state and writes it to files.
func (k *Certifier) install(cert state.Certificate, host string, now time.Time) (served, error) {
	key, err := k.keys.open(cert.Key, sealedKey(cert.Name))
	if err != nil {
		return served{}, err
	}
	info, err := Check([]byte(cert.Chain), key, host, now)
	if err != nil {
		return served{}, err
	}
	p, err := k.files.Put([]byte(cert.Chain), key)
	if err != nil {
		return served{}, err
	}
	return served{fingerprint: info.Fingerprint, pair: p, staple: info.Staple}, k.files.Remember(host, p)
}

// previousCertificate returns the certificate served for a host name before the daemon
// restarted, even if it has expired, or else a self-signed certificate.
func (k *Certifier) previousCertificate(host string, now time.Time) (served, error) {
	p, chain, key, err := k.files.Recall(host)
	if err == nil {
		var info Info
		if info, err = Describe(chain); err == nil {
			info, err = Check(chain, key, host, info.NotBefore)
		}
		if err == nil {
			return served{fingerprint: info.Fingerprint, pair: p, staple: info.Staple}, nil
		}
	}
	p, own := k.files.SelfSigned(host, now)
	if own != nil {
		if errors.Is(err, fs.ErrNotExist) {
			err = nil
		}
		return served{}, errors.Join(own, err)
	}
	return served{pair: p}, nil
}

// Problems maps host name to the reason this host does not serve its
// certificate from the state.
func (k *Certifier) Problems() map[string]string {
	k.mu.Lock()
	defer k.mu.Unlock()
	out := make(map[string]string, len(k.problems))
	maps.Copy(out, k.problems)
	if why := k.serving.Problem(); why != "" && k.DomainsOffline() == "" {
		out["a customer's domain"] = why
	}
	return out
}

// DomainsOffline returns the reason why this host serves none of the customers' domains, or "".
func (k *Certifier) DomainsOffline() string { return k.serving.Offline() }

// readAll reads the files that match pattern, skipping any that are removed
// concurrently.
func readAll(pattern string) ([][]byte, error) {
	names, err := filepath.Glob(pattern)
	if err != nil {
		return nil, err
	}
	var all [][]byte
	for _, name := range names {
		data, err := os.ReadFile(name)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return nil, fmt.Errorf("find referenced certificates: %w", err)
		}
		all = append(all, data)
	}
	return all, nil
}

func named(texts [][]byte, file string) bool {
	for _, text := range texts {
		if bytes.Contains(text, []byte(file)) {
			return true
		}
	}
	return false
}
