package balance_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/ingress/balance"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig"
)

func TestPurgeIncludesTheDomainsOfCustomers(t *testing.T) {
	c := state.New()
	c.Spec.Services = map[string]state.Service{
		"web":  {Name: "web", Ingress: &lbconfig.Ingress{Hosts: []string{"app.test"}, Domains: &lbconfig.Domains{Path: "/domains"}}},
		"blog": {Name: "blog", Ingress: &lbconfig.Ingress{Hosts: []string{"blog.test"}}},
	}
	for name, d := range map[string]state.Domain{"shop.test": {}, "blog.test": {}, "left.test": {Left: noon}} {
		d.Name, d.Certificate.Fingerprint = name, "1"
		c.Domains = c.Domains.Put(name, d)
	}
	for key, owner := range map[string]string{
		"https app.test /a": "web", "https shop.test /a": "web", "https shop.test:8443 /a?b": "web", "https left.test /a": "web",
		"https blog.test /a": "blog", "https shop.test /b": "", "https other.test /a": "",
	} {
		for service := range c.Spec.Services {
			dir := t.TempDir()
			conf := filepath.Join(dir, "nginx.conf")
			if err := errors.Join(
				os.WriteFile(conf, fmt.Appendf(nil, "http {\nproxy_cache_path %s keys_zone=supervisord:1m;\n}\n", dir), 0o600),
				os.WriteFile(filepath.Join(dir, fmt.Sprintf("%032x", 1)), []byte("\nKEY: site "+service+" "+key+"\n"), 0o600),
			); err != nil {
				t.Fatal(err)
			}
			n, err := balance.New(balance.Options{Conf: conf, Cluster: fixed(c)}).
				Purge(t.Context(), exchange.PurgeOrder{Service: service, Path: "/a"})
			if err != nil || (n == 1) != (service == owner) {
				t.Errorf("purging %s with %s in the cache removed %d responses: %v", service, key, n, err)
			}
		}
	}
}
