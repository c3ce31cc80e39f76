package kubernetes

import (
	"cmp"
	"fmt"
	"math"

	"github.com/supervisord/supervisord/autoscale"
)

// addAutoscaler adds a HorizontalPodAutoscaler whose targets are the service's
// thresholds for scaling out.
func (s *service) addAutoscaler() {
	if s.Autoscale == nil || s.Global || s.Once() {
		return
	}
	p := s.Autoscale.WithDefaults()
	defaults := autoscale.Policy{}.WithDefaults()
	var metrics []Object
	for _, m := range autoscale.Metrics() {
		if band := p.Bands[m]; band.Above > 0 {
			metrics = append(metrics, s.metric(m, band.Above)...)
		}
	}
	if len(metrics) == 0 {
		metrics = s.metric(autoscale.CPU, defaults.Bands[autoscale.CPU].Above)
	}
	if p.Bands == defaults.Bands && !p.ExplicitCPU {
		s.note("x-autoscale", "an HPA scales by CPU alone, so it misses requests that queue for workers; check its target under load")
	} else {
		s.note("x-autoscale", "an HPA has one target for both directions, which is set to the threshold for scaling out")
	}
	s.add("autoscaling/v2", "HorizontalPodAutoscaler", s.metadata(), obj("spec", obj(
		"scaleTargetRef", obj("apiVersion", "apps/v1", "kind", cmp.Or(when(s.statefulSet(), "StatefulSet"), "Deployment"), "name", s.name),
		"minReplicas", p.Min, "maxReplicas", p.Max, "metrics", metrics, "behavior", obj("scaleUp", behavior(p.Out), "scaleDown", behavior(p.In)),
	)))
}

// metric returns the HPA's metric for a threshold, if there is one.
func (s *service) metric(m autoscale.Metric, above float64) []Object {
	average := func(quantity string) Object { return obj("type", "AverageValue", "averageValue", quantity) }
	r := s.Container.Resources
	switch m {
	case autoscale.CPU:
		// An HPA's utilization is relative to the request, not to the limit.
		if r.CPULimit == 0 {
			s.note("x-autoscale.cpu", "the service has no CPU limit, so the target is a fraction of one core instead of a host")
		}
		return []Object{obj("type", "Resource", "resource", obj("name", "cpu", "target", average(cores(above*cmp.Or(r.CPULimit, 1)))))}
	case autoscale.Memory:
		if r.MemoryLimit == 0 {
			s.note("x-autoscale.memory", "omitted, because the service has no memory limit")
			return nil
		}
		target := int64(math.Round(above*float64(r.MemoryLimit)/(1<<20))) << 20
		return []Object{obj("type", "Resource", "resource", obj("name", "memory", "target", average(bytesOf(max(1<<20, target)))))}
	case autoscale.Requests, autoscale.InFlight, autoscale.Own:
		key := m.String()
		name := "requests_per_second"
		kind := "Pods"
		section := "pods"
		if m == autoscale.InFlight {
			name = "requests_in_flight"
		}
		if own := s.OwnMetric; m == autoscale.Own && own != nil {
			key, name = "metric", s.text("x-autoscale", cmp.Or(own.Name, "custom_metric"))
			if own.Shared {
				kind = "External"
				section = "external"
			}
		}
		s.note("x-autoscale."+key, "a metrics adapter must provide the metric %s; until then, the HPA does not scale in", name)
		return []Object{obj("type", kind, section, obj("metric", obj("name", name), "target", average(fmt.Sprintf("%.0fm", max(1, above*1000)))))}
	}
	s.note("x-autoscale.latency", "an HPA cannot scale toward a latency; use another metric")
	return nil
}

// behavior returns the HPA's rules for one direction. One step is allowed per
// cooldown.
func behavior(p autoscale.Pace) Object {
	// These are the limits of the API.
	const maxPeriod, maxStabilization = 1800, 3600
	period := min(max(1, seconds(p.Cooldown)), maxPeriod)
	policies := []Object{obj("type", "Pods", "value", max(1, p.MaxStep.Count), "periodSeconds", period)}
	if percent := int(math.Round(100 * p.MaxStep.Fraction)); percent > 0 {
		policies = append(policies, obj("type", "Percent", "value", percent, "periodSeconds", period))
	}
	return obj("stabilizationWindowSeconds", always{min(seconds(p.Stabilization), maxStabilization)}, "selectPolicy", "Max", "policies", policies)
}
