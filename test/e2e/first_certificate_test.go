package e2e_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/internal/ingress/certs/certstest"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/supervisor/api"
)

func TestSiteServesHTTPUntilItHasACertificate(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	binary, image := build(t)
	s := newSite(t, binary, "1s")
	const old, added = "www.example.com", "admin.example.com"
	plain := strings.Replace(s.file(image, `WORK_MS: "1"`, "    deploy: {replicas: 2}"), "hosts: [_]", "hosts: ["+old+"]", 1)
	if err := s.WriteCompose(plain); err != nil {
		t.Fatal(err)
	}
	if err := s.Start(s.ctx); err != nil {
		t.Fatal(err)
	}
	s.ready(2)
	s.event(state.EventReleaseHealthy, "revision 1")
	responds := func(host string, status int) func() string {
		return func() string {
			if response, _ := s.fetchFrom(host, "/"); response.StatusCode != status || response.Header.Get("Strict-Transport-Security") != "" {
				return fmt.Sprint(host, " responds with ", response.Status, response.Header)
			}
			return ""
		}
	}

	// The CA validates at a closed port.
	s.secure(image, certstest.Start(t, certstest.Options{HTTPPort: 1}), old+", "+added)
	s.eventually("the new hostname is closed", responds(added, http.StatusPermanentRedirect))
	if why := responds(old, http.StatusOK)(); why != "" {
		t.Fatal(why)
	}
	s.eventually("the status has the failed orders", func() string {
		missing := s.service().MissingCertificates
		for _, m := range missing {
			if m.Pending || !strings.Contains(m.Reason, "http-01") || m.ServesHTTP != (m.Hostname == old) || !strings.HasSuffix(m.Hint, "certs renew "+m.Hostname) {
				return fmt.Sprintf("%+v", m)
			}
		}
		if len(missing) != 2 {
			return fmt.Sprintf("%+v", missing)
		}
		return ""
	})
	if why := responds(old, http.StatusOK)(); why != "" {
		t.Fatal(why)
	}

	cert, key := certstest.NewAuthority(t).Issue(t, old)
	if _, err := s.Client.ImportCert(s.ctx, old, api.ImportCert{Cert: cert, Key: key}); err != nil {
		t.Fatal(err)
	}
	s.eventually("the hostname with a certificate is redirected", responds(old, http.StatusPermanentRedirect))
}
