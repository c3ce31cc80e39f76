package nginx

import (
	"bytes"
	"slices"
	"strconv"
	"strings"

	"github.com/supervisord/supervisord/lbconfig"
)

// withFormerSites returns cfg with the sites of the last list of instances that cfg lacks. A new list takes effect
// before the reload, so until then nginx still looks up a site by its former name. A renamed site keeps the servers that
// another site has taken over. A site whose calls the live generation accepts keeps all, because those calls
// bypass nginx only after the reload has closed their connections.
func withFormerSites(cfg lbconfig.Config, last []byte, live tree) lbconfig.Config {
	names := map[string]bool{}
	addresses := map[string]bool{}
	for _, site := range cfg.Sites {
		names[site.Service] = true
		for _, s := range site.Servers {
			addresses[s.Address] = true
		}
	}
	cfg.Sites = slices.Clone(cfg.Sites)
	for _, section := range strings.Split("\n"+string(last), "\nsite ")[1:] {
		name, servers, _ := strings.Cut(section, "\n")
		if names[name] || strings.HasPrefix(name, "_") { // "_" starts a list of some servers of a site
			continue
		}
		site := lbconfig.Site{Service: name}
		hasCalls := bytes.Contains(live.files[lbconfig.SiteFile(name)], []byte("listen "+lbconfig.CallAddress(name).String()+":"))
		for line := range strings.Lines(servers) {
			fields := strings.Fields(line)
			if len(fields) != 3 || (!hasCalls && !addresses[fields[1]]) {
				continue
			}
			if weight, err := strconv.Atoi(fields[2]); err == nil {
				site.Servers = append(site.Servers, lbconfig.Server{Address: fields[1], Weight: weight})
			}
		}
		if len(site.Servers) > 0 {
			cfg.Sites = append(cfg.Sites, site)
		}
	}
	return cfg
}
