package agent

import (
	"math"
	"slices"
	"time"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig"
)

// rampSteps is the number of steps in which a new instance reaches its full
// share of requests. Each step costs a reload.
const rampSteps = 4

// ramp returns the slow-start step that an instance of the given age has
// reached, and the age at which the next step is due, or 0 after the last.
func ramp(age, over time.Duration) (steps int, next time.Duration) {
	step := over / rampSteps
	if step <= 0 || age >= over-step {
		return rampSteps, 0
	}
	steps = 1 + int(max(0, age)/step)
	return steps, time.Duration(steps) * step
}

// served is an instance that nginx routes to.
type served struct {
	state.Instance
	server lbconfig.Server
	steps  int
}

// weigh sets the weights of a site's instances. Canary instances get their
// configured share of all requests, but no more each than a stable instance. New
// instances get less until they are warm. Weights are omitted if they would all
// be equal.
func weigh(all []served, share float64, scale int) {
	canaries := 0
	plain := true
	for _, s := range all {
		if s.Role == state.RoleCanary {
			canaries++
		}
		plain = plain && s.steps == all[0].steps
	}
	stable := len(all) - canaries
	if plain && (canaries == 0 || stable == 0) {
		return
	}
	of := scale
	canary := scale
	if canaries > 0 && stable > 0 {
		// Some of the canary's instances may be starting, or have no room.
		share = min(share, float64(canaries)/float64(len(all)))
		of = unit(scale, 1-share, stable)
		canary = unit(scale, share, canaries)
	}
	divisor := 0
	for n := range all {
		weight := of
		if all[n].Role == state.RoleCanary {
			weight = canary
		}
		weight = max(1, weight*all[n].steps/rampSteps)
		all[n].server.Weight = weight
		divisor = gcd(divisor, weight)
	}
	for n := range all {
		all[n].server.Weight /= divisor
	}
}

// unit returns the weight of each of n instances that together get the given
// share.
func unit(scale int, share float64, n int) int {
	return max(rampSteps, int(math.Round(float64(scale)*share/float64(n))))
}

func gcd(a, b int) int {
	for b != 0 {
		a, b = b, a%b
	}
	return a
}

// scaleOf returns the total weight for a site with a canary. Consistent hashing
// stores over a hundred points per unit of weight, so the total must be small
// with a sticky cookie, and the shares are then less exact.
func scaleOf(in lbconfig.Ingress) int {
	if in.StickyCookie != "" {
		return 200
	}
	return 10_000
}

// withZone returns cfg with the healthy servers in a host's zone marked as near.
func withZone(cfg lbconfig.Config, c state.Cluster, host string) lbconfig.Config {
	zoneOf := func(name string) string {
		h, _ := c.Hosts.Get(name)
		return h.Labels[state.LabelZone]
	}
	zone := zoneOf(host)
	if zone == "" {
		return cfg
	}
	near := map[string]bool{}
	elsewhere := false
	for i := range c.Instances.Values() {
		if zoneOf(i.Host) != zone {
			elsewhere = true
		} else if i.Phase == state.Ready && i.Unhealthy == "" {
			near[i.Address] = true
		}
	}
	if !elsewhere {
		return cfg
	}
	cfg.Sites = slices.Clone(cfg.Sites)
	for n, site := range cfg.Sites {
		servers := slices.Clone(site.Servers)
		for k := range servers {
			servers[k].Near = near[servers[k].Address]
		}
		cfg.Sites[n].Servers = servers
	}
	return cfg
}
