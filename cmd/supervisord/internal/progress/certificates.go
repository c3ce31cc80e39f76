package progress

import (
	"context"
	"strings"
	"time"

	"github.com/supervisord/supervisord/supervisor/api"
)

// missingCertificates returns the check for the hostnames that have no valid certificate. It skips the services
// that are stopped.
func missingCertificates(client *api.Client) check {
	return func(ctx context.Context, _ time.Duration) (r api.Readiness, err error) {
		all, err := client.Services(ctx)
		for _, s := range all.Services {
			for _, m := range s.MissingCertificates {
				reason := strings.TrimSuffix("https://"+m.Hostname+" has no valid certificate: "+m.Reason+"; "+m.Hint, "; ")
				if m.ServesHTTP {
					reason += "; it serves HTTP meanwhile"
				}
				if s.Stopped == nil {
					r.Shortfalls = append(r.Shortfalls, api.Shortfall{Service: s.Name, Reason: reason, Final: !m.Pending})
				}
			}
		}
		return r, err
	}
}
