package problems

import (
	"cmp"
	"fmt"
	"math"

	"github.com/supervisord/supervisord/autoscale"
	"github.com/supervisord/supervisord/internal/state"
)

// Overloaded means that a site gets more requests than its instances can serve, so nginx holds the excess.
const Overloaded Key = "overloaded"

// Overload describes the requests that wait in nginx for a site's instances.
type Overload struct {
	// Held is the number of waiting requests, and WaitSeconds the wait of the oldest.
	Held        int     `json:"held"`
	WaitSeconds float64 `json:"wait_seconds"`
	// Served is the number of responses per second. Excess is the number of requests per second that arrive
	// beyond those that reach an instance. It is negative while the queue shrinks.
	Served float64 `json:"served"`
	Excess float64 `json:"excess"`
	// Route or Client is set if only that traffic waits, because it would crowd out the other requests.
	// The route has no secrets.
	Route  string `json:"route,omitempty"`
	Client string `json:"client,omitempty"`
}

// Add adds the requests of another host.
func (o *Overload) Add(other Overload) {
	o.Held += other.Held
	o.WaitSeconds = max(o.WaitSeconds, other.WaitSeconds)
	o.Served += other.Served
	o.Excess += other.Excess
	o.Route = cmp.Or(o.Route, other.Route)
	o.Client = cmp.Or(o.Client, other.Client)
}

func overloaded(v View, name string) []Problem {
	var o Overload
	for _, host := range v.reporting() {
		o.Add(v.Facts[host].Overloads[name])
	}
	if o.WaitSeconds < 1 && o.Excess < 1 {
		return nil
	}
	summary := fmt.Sprintf("%s is overloaded and nginx queues %d of its requests", name, o.Held)
	limit, hint := overloadLimit(v, name)
	by := "route"
	switch {
	case o.Client != "":
		summary += ", mainly those from " + o.Client
		hint, by = "slow that client down with x-ingress.rate_limit, or "+hint, "client"
	case o.Route != "":
		summary += ", mainly those for " + o.Route
	}
	if working := v.Cluster.Working(name); o.Served > 0 && o.Excess > 0 {
		offered := o.Served + o.Excess
		needed := int(math.Ceil(float64(working) * offered / o.Served))
		summary += fmt.Sprintf(": it serves %.0f of %.0f per second, and the load needs about %s", o.Served, offered, instances(needed))
	}
	return []Problem{{
		Key: Overloaded, Severity: state.SeverityError, Subject: AboutService.Subject(name), Summary: summary + "; " + limit,
		Hint: hint + "; to see what causes the load, run supervisord top " + name + " --by " + by,
	}}
}

// overloadLimit returns what keeps an overloaded service from getting more instances, and the remedy.
func overloadLimit(v View, name string) (limit, hint string) {
	s := v.definition(name)
	d := v.Decisions[name]
	scale, _ := v.Cluster.Scales.Get(name)
	switch working := v.Cluster.Working(name); {
	case working < scale.Desired && v.Pending[name] != "":
		return "more instances are pending: " + v.Pending[name], "supervisord ps shows the instances"
	case working < scale.Desired:
		return fmt.Sprintf("only %d of %s are ready", working, instances(scale.Desired)), "wait for the other instances"
	case scale.Hold != nil:
		return fmt.Sprintf("an operator holds it at %d", scale.Desired), "raise the count with supervisord scale " + name + " N"
	case s.Stateful || s.Global:
		return "it cannot scale out", "give each instance more CPU or workers"
	case s.Autoscale == nil:
		return fmt.Sprintf("deploy.replicas limits it to %d", scale.Desired), "raise deploy.replicas, or add x-autoscale"
	case d.Reason == autoscale.ReasonHostFull:
		return "no host has spare CPU", capacityHint(v.Cluster, "add a host")
	case d.Reason == autoscale.ReasonConnections:
		return "its database has too few connections for more instances", "use smaller connection pools"
	case d.Reason == autoscale.ReasonBottleneck:
		return "more instances did not serve more requests", "check its database and the services that it calls"
	case d.Reason == autoscale.ReasonAtMax || scale.Desired >= s.Autoscale.Max:
		return fmt.Sprintf("x-autoscale.max limits it to %d", scale.Desired), "raise x-autoscale.max"
	}
	return "its scaling policy has not added instances", "supervisord why " + name + " explains the count"
}
