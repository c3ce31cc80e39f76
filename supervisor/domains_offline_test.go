package supervisor

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/base/wait"
	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/decide/problems"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/lbconfig"
)

func TestDaemonReportsOfflineDomains(t *testing.T) {
	testenv.CI(t)
	testenv.Tool(t, "nginx")
	if _, err := os.Stat(testenv.DockerSocket()); err != nil {
		testenv.Missing(t, "Docker")
	}
	s := startIdleDaemon(t)
	// With a directory in its place, the secret for nginx cannot be stored.
	if err := os.MkdirAll(filepath.Join(s.options.Nginx.Dir, "tls", "domains", "secret"), 0o700); err != nil {
		t.Fatal(err)
	}
	const ca = "https://127.0.0.1:1/directory"
	site := state.Service{Name: "web", Hash: "1", Ingress: &lbconfig.Ingress{
		Hosts: []string{"app.test"}, Port: 80, TLS: lbconfig.TLSManual, Domains: &lbconfig.Domains{Path: "/domains", SkipCheck: true},
	}}
	tls := &state.TLS{CA: ca, Email: "ops@app.test"}
	later := time.Now().AddDate(0, 1, 0)
	cert := state.Certificate{Name: "shop.test", Chain: "chain", Key: state.Sealed{Key: "k"}, Fingerprint: "1", CA: ca, RenewAt: later, NotAfter: later}
	err := s.node.Cluster.Propose(t.Context(),
		state.SetSpec{Spec: state.Spec{Hash: "1", TLS: tls, Services: map[string]state.Service{"web": site}}},
		state.ListDomains{Add: []string{cert.Name}},
		state.OrderDomain{Keep: &state.KeepCertificate{Certificate: cert}})
	if err != nil {
		t.Fatal(err)
	}
	wait.Until(t, "the check", func(context.Context) error {
		reports := s.health.Reports()
		for _, r := range reports {
			for _, c := range r.Components {
				if problems.Key(c.Name) == problems.DomainsOffline && c.Status == exchange.Degraded {
					return nil
				}
			}
		}
		return fmt.Errorf("the reports are %+v", reports)
	})
}
