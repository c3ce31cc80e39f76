package certs

import (
	"testing"

	"github.com/supervisord/supervisord/internal/ingress/certs/certstest"
	"github.com/supervisord/supervisord/internal/state"
)

func TestImportRenewsEveryNameThatSharesTheCertificate(t *testing.T) {
	names := []string{"a.test", "www.a.test", "dropped.a.test", "separate.a.test"}
	p := newPreviews(t, state.TLS{}, names...)
	ca := certstest.NewAuthority(t)
	install := func(covered []string, targets ...string) string {
		chain, key := ca.Issue(t, covered...)
		for _, name := range targets {
			p.check(NewAdmin(p.Certifier).ImportCertificate(t.Context(), name, []byte(chain), []byte(key)))
		}
		return chain
	}
	old := install(names, names[:3]...)
	separate := install(names[3:], names[3])
	renewed := install([]string{"a.test", "www.a.test", "separate.a.test"}, "a.test")
	for n, want := range []string{renewed, renewed, old, separate} {
		if got, _ := p.c.Certificates.Get(names[n]); got.Chain != want {
			t.Errorf("%s has the certificate for %v", names[n], got.Names)
		}
	}
}
