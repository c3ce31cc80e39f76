package images

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/supervisord/supervisord/internal/cluster/follow"
	"github.com/supervisord/supervisord/internal/state"
)

// jobsEvery is the interval between checks of the images of scheduled jobs.
const jobsEvery = 30 * time.Second

// JobImages keeps the images of scheduled jobs on this host. No running container protects
// them from docker system prune, and their loss would otherwise show only when a run is due.
type JobImages struct {
	Host    string
	Cluster follow.Cluster
	Has     func(ctx context.Context, image string) (bool, error)
	// Fetch gets an image from another host or from its registry.
	Fetch func(ctx context.Context, image string) error

	mu sync.Mutex
	// failures maps an image to its last failed fetch. Run replaces the map and never changes it.
	failures map[string]failedFetch
}

type failedFetch struct {
	at           time.Time
	name, detail string
}

// Missing maps the name of each image that could not be fetched to a description of the failure.
func (j *JobImages) Missing() map[string]string {
	j.mu.Lock()
	defer j.mu.Unlock()
	missing := map[string]string{}
	for _, f := range j.failures {
		missing[f.name] = f.detail
	}
	return missing
}

// Run checks the images until ctx is canceled.
func (j *JobImages) Run(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(jobsEvery):
			j.check(ctx)
		}
	}
}

func (j *JobImages) check(ctx context.Context) {
	c, _ := j.Cluster.Current()
	failures := map[string]failedFetch{}
	for _, s := range c.Services() {
		image := s.Container.Image
		if _, failed := failures[image]; failed || !j.mayRunHere(c, s) {
			continue
		}
		present, err := j.Has(ctx, image)
		if err != nil {
			// An unreachable Docker is a separate problem.
			return
		}
		if present {
			continue
		}
		if last, failed := j.failures[image]; failed && time.Since(last.at) < retryDelay {
			failures[image] = last
		} else if err := j.Fetch(ctx, s.Container.Source()); err != nil {
			detail := fmt.Sprintf("the next run of %s needs it, and it cannot be fetched: %v", s.Name, err)
			failures[image] = failedFetch{at: time.Now(), name: cmp.Or(s.Container.Named, image), detail: detail}
		}
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	j.failures = failures
}

// mayRunHere reports whether s is a scheduled job whose next run may be placed on this host.
func (j *JobImages) mayRunHere(c state.Cluster, s state.Service) bool {
	if scale, _ := c.Scales.Get(s.Name); !s.Scheduled() || scale.Stopped() {
		return false
	}
	if home := c.HostFor(s); home != "" {
		return home == j.Host
	}
	self, _ := c.Hosts.Get(j.Host)
	return s.Eligible(self) && !(c.InPool(j.Host) && c.NeedsPermanentHost(s))
}
