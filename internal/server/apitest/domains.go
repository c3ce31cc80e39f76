package apitest

import (
	"maps"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig"
)

// ListDomains gives the service shop, which Certify adds, a list of domains that has just lost three names.
func (b *Backend) ListDomains() {
	c, _ := b.Current()
	spec := c.Spec
	spec.Hash, spec.Services = "with domains", maps.Clone(spec.Services)
	shop := spec.Services["shop"]
	shop.Ingress = new(*shop.Ingress)
	shop.Ingress.Domains = &lbconfig.Domains{Path: "/internal/domains"}
	spec.Services["shop"] = shop
	b.Must(state.SetSpec{Spec: spec, Base: c.Spec.Revision})
	b.Must(state.ListDomains{
		Add: []string{"served.test", "waiting.test", "xn--bcher-kva.test"}, Held: 3,
		Skipped: []state.SkippedDomain{{Name: "*.test", Reason: "wildcards are not supported"}}, SkippedCount: 1,
	})
	b.Must(state.CheckDomains{Astray: map[string]string{"waiting.test": "it has no A, AAAA or CNAME record"}})
	b.Must(state.OrderDomain{Keep: &state.KeepCertificate{Certificate: state.Certificate{
		Name: "served.test", Chain: "chain", Key: state.Sealed{Key: "k"}, Fingerprint: "1", CA: spec.TLS.CA,
		NotBefore: b.Now(), RenewAt: b.Now().AddDate(0, 2, 0), NotAfter: b.Now().AddDate(0, 3, 0),
	}}})
}
