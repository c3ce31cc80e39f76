package frontpage

import (
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/supervisord/supervisord/autoscale"
	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/decide/traffic"
	"github.com/supervisord/supervisord/internal/state"
)

// Broken returns the shortfalls of a project's sites whose front page is broken, sorted by name. It skips a site
// that serves most of its visitors. waited is how long the caller has been waiting.
func Broken(ctx context.Context, visit Visitor, c state.Cluster, samples map[string]autoscale.Sample, waited time.Duration) (all []plan.Shortfall) {
	var mu sync.Mutex
	var wg sync.WaitGroup
	for name, site := range c.Spec.Services {
		scale, _ := c.Scales.Get(name)
		rates := traffic.RatesOf(samples, name)
		if !plan.HasFrontPage(site) || site.Ingress.Maintenance.On || scale.Wanted() == 0 || 2*rates.Errors < rates.Requests {
			continue
		}
		for i := range c.Replicas(name) {
			if i.Phase != state.Ready || i.Revision != site.Hash || i.Unhealthy != "" || i.Avoided != "" || c.OnLostHost(i) {
				continue
			}
			wg.Go(func() {
				began := time.Now()
				// The health checks judge an instance that this host cannot reach.
				if v, err := visit(ctx, site, i); err == nil && v.IsBroken() {
					mu.Lock()
					defer mu.Unlock()
					all = append(all, plan.BrokenPage(name, v, waited+time.Since(began)))
				}
			})
			break
		}
	}
	wg.Wait()
	slices.SortFunc(all, func(a, b plan.Shortfall) int { return strings.Compare(a.Service, b.Service) })
	return all
}
