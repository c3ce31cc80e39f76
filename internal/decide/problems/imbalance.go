package problems

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/supervisord/supervisord/autoscale"
	"github.com/supervisord/supervisord/internal/decide/capacity"
	"github.com/supervisord/supervisord/internal/state"
)

// Imbalance means that one instance of a service is near its limit while the
// others are lightly loaded, so scaling out would not help.
const Imbalance Key = "imbalance"

const (
	// MemoryNotShared means that a service is scaled on memory, but scaling out
	// does not reduce its memory usage.
	MemoryNotShared Key = "memory_not_shared"
	// Leak means that an instance's memory grows with its age.
	Leak Key = "leak"
)

// memory returns the problems of a service whose memory usage does not depend
// on the instance count.
func memory(v View, name string) (all []Problem) {
	found := v.Memory[name]
	subject := AboutService.Subject(name)
	policy := v.definition(name).Autoscale
	if policy != nil && found.NotShared && policy.Bands[autoscale.Memory] != (autoscale.Band{}) && found.Use >= policy.Bands[autoscale.Memory].Above {
		all = append(all, Problem{
			Key: MemoryNotShared, Severity: state.SeverityWarning, Subject: subject,
			Summary: fmt.Sprintf("each instance of %s uses %s of its memory regardless of the instance count, so scaling out does not help", name, autoscale.Memory.Amount(math.Round(100*found.Use)/100)),
			Hint:    "raise deploy.resources.limits.memory, or remove memory from x-autoscale",
		})
	}
	if len(found.Leaks) > 0 {
		worst := slices.MaxFunc(found.Leaks, func(a, b capacity.Leak) int { return cmp.Compare(a.Use, b.Use) })
		others := ""
		if n := len(found.Leaks); n > 1 {
			others = fmt.Sprintf(" (%d of its instances are affected)", n)
		}
		left := max(time.Minute, worst.Left().Round(time.Minute))
		if left > 20*time.Minute {
			left = left.Round(10 * time.Minute)
		}
		remedy := "the instance is replaced before it runs out of memory"
		if v.definition(name).HasHome() {
			remedy = "run supervisord restart " + name + " at a quiet time, because an instance with data is not replaced"
		}
		all = append(all, Problem{
			Key: Leak, Severity: state.SeverityWarning, Subject: subject,
			Summary: fmt.Sprintf("the memory of %s grows over time regardless of load%s: it uses %.0f%% of its limit and will reach the limit in about %s",
				worst.Name, others, 100*worst.Use, state.Brief(left)),
			Hint: "look for a memory leak in the application; until it is fixed, " + remedy,
		})
	}
	return all
}

// imbalanceFactor is the factor by which an instance's usage or traffic must exceed the
// others' to count as an imbalance.
const imbalanceFactor = 2

// imbalance reports an instance whose load is far higher than the others'.
func imbalance(v View, name string) []Problem {
	var all []state.Instance
	for i := range v.Cluster.Replicas(name) {
		if _, measured := v.Samples[i.ID]; measured && i.Phase == state.Ready {
			all = append(all, i)
		}
	}
	if len(all) < 2 {
		return nil
	}
	for _, limit := range []struct {
		metric autoscale.Metric
		called string
	}{{autoscale.CPU, "CPU"}, {autoscale.Memory, "memory"}} {
		m := limit.metric
		of := func(i state.Instance) float64 { return v.Samples[i.ID].Use[m] }
		hot := slices.MaxFunc(all, func(a, b state.Instance) int { return cmp.Compare(of(a), of(b)) })
		others := meanOfOthers(v, all, hot, m)
		if of(hot) < RuleOf(v.Cluster.Spec, Imbalance).Above || of(hot) < imbalanceFactor*others {
			continue
		}
		cause, hint := imbalanceCause(v, name, all, hot, m)
		return []Problem{{
			Key: Imbalance, Severity: state.SeverityWarning, Subject: AboutService.Subject(name),
			Summary: fmt.Sprintf("%s uses %s of its %s, the other instances of %s %s: %s", hot.Name, m.Amount(of(hot)), limit.called, name, m.Amount(others), cause),
			Hint:    hint,
		}}
	}
	return nil
}

// meanOfOthers returns the mean of a metric over all instances except one.
func meanOfOthers(v View, all []state.Instance, one state.Instance, m autoscale.Metric) float64 {
	sum := 0.0
	for _, i := range all {
		if i.ID != one.ID {
			sum += v.Samples[i.ID].Use[m]
		}
	}
	return sum / float64(len(all)-1)
}

// imbalanceCause returns the likely cause of an imbalance and a hint.
func imbalanceCause(v View, name string, all []state.Instance, hot state.Instance, m autoscale.Metric) (cause, hint string) {
	restart := "check supervisord logs " + hot.Name + ", or run supervisord restart " + name + " to replace the instances"
	if m == autoscale.Memory {
		return "steadily growing memory may be a leak", restart
	}
	has := func(m autoscale.Metric) bool {
		mine := v.Samples[hot.ID].Use[m]
		return mine > 0 && mine >= imbalanceFactor*meanOfOthers(v, all, hot, m)
	}
	in := v.definition(name).Ingress
	switch {
	case !has(autoscale.Requests) && !has(autoscale.InFlight):
		return "it does not get more requests than they do", restart
	case in != nil && in.BindsClients():
		return "it gets more requests because clients are pinned to an instance", "scaling out does not help pinned clients; remove x-ingress.balance: ip_hash or x-ingress.sticky if the application does not need it"
	case in != nil && (in.ZoneLimit == nil || *in.ZoneLimit > 0) && spansZones(v.Cluster, all):
		return "it gets more requests, which can be because nginx prefers its own zone", "lower x-ingress.zone_limit, or point the public address to hosts in every zone"
	}
	return "it gets more requests", "long-lived connections are not rebalanced; make the application close them periodically"
}

// spansZones reports whether instances run in more than one zone.
func spansZones(c state.Cluster, all []state.Instance) bool {
	zones := map[string]bool{}
	for _, i := range all {
		h, _ := c.Hosts.Get(i.Host)
		zones[h.Labels[state.LabelZone]] = true
	}
	return len(zones) > 1
}
