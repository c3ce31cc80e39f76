package names

import "time"

// failure is the latest error of a service's load balancer, and the time of the first.
type failure struct {
	since time.Time
	err   error
}

// note records the outcome of starting or configuring a service's load balancer.
func (n *Names) note(service string, err error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	f, failing := n.trouble[service]
	switch {
	case err == nil:
		delete(n.trouble, service)
	case failing:
		n.trouble[service] = failure{f.since, err}
	default:
		n.trouble[service] = failure{time.Now(), err}
	}
}

// minFailure is how long a failure must last before it is reported. Replacing a load balancer
// takes less.
const minFailure = 10 * time.Second

// Failures maps each service whose instances on this host depend on a load balancer that does
// not work to the reason.
func (n *Names) Failures() map[string]string {
	containers, _ := n.Containers()
	n.mu.Lock()
	defer n.mu.Unlock()
	var all map[string]string
	for _, l := range containers {
		if f, failing := n.trouble[l.Service]; failing && l.Balanced && time.Since(f.since) >= minFailure {
			if all == nil {
				all = map[string]string{}
			}
			all[l.Service] = f.err.Error()
		}
	}
	return all
}
