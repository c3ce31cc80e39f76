package certs_test

import (
	"testing"

	"github.com/supervisord/supervisord/internal/ingress/certs"
	"github.com/supervisord/supervisord/internal/ingress/certs/certstest"
)

func TestRenewalOfCertificateFromElsewhere(t *testing.T) {
	s := newMemStore()
	h := newHost(t, s)
	p := certstest.Start(t, certstest.Options{HTTPPort: h.port})
	own := issue(t, nil, nil)
	for name, ca := range map[string]string{"imported.example.com": "", "moved.example.com": "https://127.0.0.1:1/directory"} {
		s.kept[name] = certs.Bundle{Chain: own.chain, Key: own.key, CA: ca}
		if err := h.Order(t.Context(), settings(p), name, true, due); err != nil {
			t.Errorf("%s: %v", name, err)
			continue
		}
		kept(t, s, name)
		if b, err := s.Certificate(name); err != nil || b.CA != p.Directory {
			t.Errorf("%s has a %v, %v", name, b, err)
		}
	}
}
