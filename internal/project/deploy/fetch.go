package deploy

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/supervisord/supervisord/internal/state"
)

// Obtain ensures that an image is on this host, even if only another host has the credentials for its registry.
func (r *Releases) Obtain(ctx context.Context, image string) error {
	return r.spread(ctx, r.current(), image, []string{r.Host})[r.Host]
}

// fetchAll fetches images to hosts and returns the failures by image.
func (r *Releases) fetchAll(ctx context.Context, c state.Cluster, wanted map[string]map[string]bool) map[string][]string {
	failed := map[string][]string{}
	var mu sync.Mutex
	var images sync.WaitGroup
	for image, on := range wanted {
		images.Go(func() {
			failures := r.spread(ctx, c, image, slices.Sorted(maps.Keys(on)))
			mu.Lock()
			defer mu.Unlock()
			for host, err := range failures {
				if !c.InPool(host) || !r.isLeaving(host) {
					failed[image] = append(failed[image], fmt.Sprintf("%s: %v", host, err))
				}
			}
		})
	}
	images.Wait()
	return failed
}

// spread fetches an image to hosts, and returns the failures by host. One host fetches the image first and
// the others copy it from there, so the registry is usually contacted only once.
func (r *Releases) spread(ctx context.Context, c state.Cluster, image string, hosts []string) map[string]error {
	// Pool hosts have no registry credentials.
	at := slices.Index(hosts, r.Host)
	if at < 0 || c.InPool(r.Host) {
		at = max(0, slices.IndexFunc(hosts, func(host string) bool { return !c.InPool(host) }))
	}
	err := r.fetch(ctx, c, hosts[at], image)
	failed := r.fetchOn(ctx, c, image, slices.Concat(hosts[:at], hosts[at+1:]))
	if err == nil {
		return failed
	}
	failed[hosts[at]] = err
	if len(failed) == len(hosts) && !r.fetchElsewhere(ctx, c, image, hosts) {
		return failed
	}
	// A host with credentials has the image now.
	return r.fetchOn(ctx, c, image, slices.Sorted(maps.Keys(failed)))
}

// fetchElsewhere reports whether a permanent host that has not tried yet can fetch an image. The errors
// of the hosts that need the image describe a failure.
func (r *Releases) fetchElsewhere(ctx context.Context, c state.Cluster, image string, tried []string) bool {
	for _, h := range c.PermanentHosts() {
		if !h.IsLost() && !slices.Contains(tried, h.Name) && r.fetch(ctx, c, h.Name, image) == nil {
			return true
		}
	}
	return false
}

// fetchOn fetches an image to hosts concurrently, and returns the failures by host.
func (r *Releases) fetchOn(ctx context.Context, c state.Cluster, image string, hosts []string) map[string]error {
	failed := map[string]error{}
	var mu sync.Mutex
	var fetches sync.WaitGroup
	for _, host := range hosts {
		fetches.Go(func() {
			if err := r.fetch(ctx, c, host, image); err != nil {
				mu.Lock()
				defer mu.Unlock()
				failed[host] = err
			}
		})
	}
	fetches.Wait()
	return failed
}

// isLeaving reports whether a host is draining, lost or removed by now.
func (r *Releases) isLeaving(host string) bool {
	c := r.current()
	h, member := c.Hosts.Get(host)
	return !member || h.Draining || h.IsLost()
}

func (r *Releases) fetch(ctx context.Context, c state.Cluster, host, image string) error {
	if host == r.Host || r.Peers == nil {
		return r.Images.Fetch(ctx, image)
	}
	h, _ := c.Hosts.Get(host)
	return r.Peers.Fetch(ctx, h.Peer, image)
}

// pullAnywhere pulls a tag on this host or, failing that, through another host. It returns this host's error
// if no host can pull the tag.
func (r *Releases) pullAnywhere(ctx context.Context, c state.Cluster, image string) (state.Pin, error) {
	pin, err := r.Pull(ctx, image)
	if err == nil || r.PullThrough == nil {
		return pin, err
	}
	for _, h := range c.PermanentHosts() {
		if h.Name == r.Host || h.IsLost() {
			continue
		}
		if pin, failure := r.PullThrough(ctx, h, image); failure == nil {
			return pin, nil
		}
	}
	return pin, err
}
