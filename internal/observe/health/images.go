package health

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/state"
)

// imagesEvery is the interval between image checks. Images rarely disappear.
const imagesEvery = time.Minute

// images tracks the missing images of this host's instances. Running instances
// are unaffected, but no new instance can start from such an image. It is not
// safe for concurrent use.
type images struct {
	at time.Time
	// missing maps image name to an instance that runs the image.
	missing map[string]string
}

// look queries Docker if the last check is old enough. It ignores an
// unreachable Docker, which is reported separately.
func (m *images) look(ctx context.Context, c state.Cluster, host string, has func(context.Context, string) (bool, error)) {
	if has == nil || time.Since(m.at) < imagesEvery {
		return
	}
	missing := map[string]string{}
	seen := map[string]bool{}
	for i := range c.Instances.Values() {
		s, _ := c.ServiceOf(i)
		image := s.Container.Image
		if i.Host != host || i.Phase != state.Ready || i.IsAdopted() || i.Revision != s.Hash || image == "" || seen[image] {
			continue
		}
		seen[image] = true
		ok, err := has(ctx, image)
		if err != nil {
			return
		}
		if !ok {
			name := s.Container.Named
			if name == "" {
				name = image
			}
			missing[name] = i.Name
		}
	}
	m.at = time.Now()
	m.missing = missing
}

// checks returns a failing check for each missing image, including those that ofJobs returns.
func (m *images) checks(ofJobs func() map[string]string) (all []check) {
	details := map[string]string{}
	if ofJobs != nil {
		maps.Copy(details, ofJobs())
	}
	for name, instance := range m.missing {
		details[name] = instance + " uses it, and no new instance can start there"
	}
	for _, name := range slices.Sorted(maps.Keys(details)) {
		all = append(all, check{"image:" + name, func(context.Context) (string, string) {
			return exchange.Degraded, details[name]
		}})
	}
	return all
}
