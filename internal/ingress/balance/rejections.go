package balance

import (
	"cmp"
	"net/http"
	"strings"
	"time"

	"github.com/supervisord/supervisord/internal/decide/traffic"
	"github.com/supervisord/supervisord/lbconfig"
	"github.com/supervisord/supervisord/lbconfig/accesslog"
	"github.com/supervisord/supervisord/lbconfig/nginx"
)

// LimitsExceeded maps each service to the key of a size or a timeout that one of its recent requests has exceeded.
func (b *Nginx) LimitsExceeded(now time.Time) (map[string]string, error) {
	entries, err := b.recentMatching(now, func(line string) bool { return hasStatus(line, "413") || hasStatus(line, "504") })
	if len(entries) == 0 {
		return nil, err
	}
	c, _ := b.Cluster.Current()
	router := traffic.NewRouter(c)
	keys := map[string]string{}
	for _, e := range entries {
		s, _ := c.Service(router.OfRequest(e.Client, e.Host, e.URI))
		took, unknown := time.ParseDuration(e.Took + "s")
		switch {
		case s.Ingress == nil:
		case e.Status == http.StatusRequestEntityTooLarge && e.Upstream == "":
			keys[s.Name] = "x-ingress.max_body"
		case e.Status == http.StatusGatewayTimeout && unknown == nil && took >= cmp.Or(s.Ingress.Timeouts.Read, lbconfig.DefaultRead):
			keys[s.Name] = "x-ingress.timeouts.read"
		}
	}
	return keys, nil
}

func hasStatus(line, status string) bool { return strings.Contains(line, `"status":"`+status+`"`) }

// recentMatching returns those of the recent requests whose lines match.
func (b *Nginx) recentMatching(now time.Time, matches func(line string) bool) (entries []accesslog.Entry, err error) {
	for _, path := range []string{b.AccessLog, nginx.RequestLog(b.AccessLog)} {
		lines, err := recentLines(path, now)
		if err != nil {
			return nil, err
		}
		for _, line := range lines {
			if !matches(line) {
				continue
			}
			if e, ok := accesslog.Read([]byte(line)); ok && now.Sub(e.Time).Abs() <= proxyWindow {
				entries = append(entries, e)
			}
		}
	}
	return entries, nil
}
