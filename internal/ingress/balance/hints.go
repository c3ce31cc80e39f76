package balance

import (
	"slices"
	"strings"
	"time"

	"github.com/supervisord/supervisord/internal/decide/traffic"
)

// EarlyHints returns the services whose status 103 nginx has recently taken for the final response,
// as it does before version 1.29. Such a page loads only over HTTP/1.
func (b *Nginx) EarlyHints(now time.Time) (services []string, err error) {
	broken, err := b.recentMatching(now, func(line string) bool {
		return hasStatus(line, "103") && !strings.Contains(line, `"protocol":"HTTP/1`)
	})
	if len(broken) == 0 {
		return nil, err
	}
	c, _ := b.Cluster.Current()
	router := traffic.NewRouter(c)
	for _, e := range broken {
		if service := router.OfRequest(e.Client, e.Host, e.URI); service != "" {
			services = append(services, service)
		}
	}
	slices.Sort(services)
	return slices.Compact(services), nil
}
