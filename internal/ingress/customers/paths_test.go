package customers

import (
	"testing"

	"github.com/supervisord/supervisord/lbconfig"
)

func TestListWithTrailingSlashIsHidden(t *testing.T) {
	h := newHost(t, func(h *host) { h.cfg.Sites[0].Ingress.Domains.Path = "/internal/domains/" })
	for _, path := range []string{"/internal/domains", "/internal/domains/", "/internal/domains/a"} {
		h.expect(h.get(h.sni("app.test"), "app.test", path), "404 not found\n")
	}
}

func TestListIsHiddenBelowAStrippedPrefix(t *testing.T) {
	h := newHost(t, func(h *host) {
		api := h.site("api", "app.test")
		api.Ingress.Part = lbconfig.Part{Paths: []string{"/api/"}, StripPrefix: true}
		h.cfg.Sites = append(h.cfg.Sites, api)
	})
	h.expect(h.get(h.sni("app.test"), "app.test", "/api/internal/domains"), "404 not found\n")
	h.expect(h.get(h.sni("app.test"), "app.test", "/api/internal"), "200 api app.test /internal")
}

// A proxy may redirect the CA to HTTPS before the name has a certificate.
func TestChallengeOfNewNameIsServedOverHTTPS(t *testing.T) {
	h := newHost(t)
	h.expect(h.get(h.sni("app.test"), "new.test", challenge), h.get(nil, "new.test", challenge).text)
	h.expect(h.get(h.sni("app.test"), "new.test", challenge+"/../../../a"), noSite)
}
