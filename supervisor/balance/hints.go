package balance

import (
	"slices"
	"strings"
	"time"

	"github.com/supervisord/supervisord/lbconfig/accesslog"
	"github.com/supervisord/supervisord/lbconfig/nginx"
	"github.com/supervisord/supervisord/supervisor/internal/ingress/served"
)

// EarlyHints returns the services whose status 103 nginx has recently taken for the final response,
// as it does before version 1.29. Such a page loads only over HTTP/1.
func (b *Nginx) EarlyHints(now time.Time) (services []string, err error) {
	var broken []accesslog.Entry
	for _, path := range []string{b.AccessLog, nginx.RequestLog(b.AccessLog)} {
		lines, err := recentLines(path, now)
		if err != nil {
			return nil, err
		}
		for _, line := range lines {
			if !strings.Contains(line, `"status":"103"`) || strings.Contains(line, `"protocol":"HTTP/1`) {
				continue
			}
			if e, ok := accesslog.Read([]byte(line)); ok && now.Sub(e.Time).Abs() <= proxyWindow {
				broken = append(broken, e)
			}
		}
	}
	if len(broken) == 0 {
		return nil, nil
	}
	c, _ := b.Cluster.Current()
	router := served.NewRouter(c)
	for _, e := range broken {
		if service := router.OfRequest(e.Client, e.Host, e.URI); service != "" {
			services = append(services, service)
		}
	}
	slices.Sort(services)
	return slices.Compact(services), nil
}
