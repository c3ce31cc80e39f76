package autoscale

import (
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"
)

// Sentence describes the decision and its numbers in one sentence without a
// final period, such as "backend stays at 2: " followed by the reason. The
// calculation is in Formula.
func (d Decision) Sentence(service string) string {
	if d.Changes() {
		return fmt.Sprintf("%s scales from %d to %d: %s", service, d.From, d.To, d.because()+d.ignored())
	}
	return fmt.Sprintf("%s stays at %d: %s", service, d.To, d.because()+d.ignored())
}

func (d Decision) because() string {
	if text := d.modelBecause(); text != "" {
		return text
	}
	switch d.Reason {
	case ReasonAboveThreshold:
		return d.aboveThreshold() + d.callsFor()
	case ReasonSaturated:
		if kills := d.kills(); kills != "" {
			return kills + d.callsFor()
		}
		if d.Arriving > 0 {
			return fmt.Sprintf("cpu at %s is saturated, and incoming requests need %.1f fully used instances%s", share(d.Measures[CPU].Out), d.Arriving, d.callsFor())
		}
		return fmt.Sprintf("cpu at %s is saturated (its limit hides demand)%s", share(d.Measures[CPU].Out), d.callsFor())
	case ReasonBelowThreshold:
		return d.belowThreshold() + d.callsFor()
	case ReasonSurplus:
		return fmt.Sprintf("%s, and %d can handle that%s", d.inBand(), d.Wanted, d.cuts())
	case ReasonWithinBand:
		return d.inBand() + d.waiting("; ")
	case ReasonCooldown:
		return fmt.Sprintf("%s, which calls for %d, but the last change was too recent (cooldown for another %s)", d.beyondThreshold(), d.Wanted, d.Until.Sub(d.At).Round(time.Millisecond))
	case ReasonStabilizing:
		return fmt.Sprintf("%s, which calls for %d, but not for long enough yet (stabilization)", d.beyondThreshold(), d.Wanted)
	case ReasonDeploying:
		return fmt.Sprintf("%s, which calls for %d, but a rollout is in progress", d.beyondThreshold(), d.Wanted)
	case ReasonAtMin:
		return d.bound("minimum")
	case ReasonAtMax:
		return d.bound("maximum")
	case ReasonForeseen:
		return fmt.Sprintf("it needed %d at this time on previous days, and new instances take %s to serve (the current load calls for %d)", d.To, d.TimeToServe.Round(time.Second), d.Wanted)
	case ReasonHostFull:
		if d.Wanted <= d.From && d.Basis.Waiting > 0 {
			return "requests are waiting, but more instances would not help: no host has spare CPU"
		}
		if d.Wanted < d.From {
			return fmt.Sprintf("%s, which calls for %d, but no host has spare CPU, so usage may be low only because the service is starved", d.belowThreshold(), d.Wanted)
		}
		return fmt.Sprintf("%s, which calls for %d, but more instances would not help: no host has spare CPU", d.aboveThreshold(), d.Wanted)
	case ReasonMemoryNotShared:
		memory := d.Measures[Memory]
		return memory.is(Memory, share(memory.Out+d.Basis.IdleMemory)) + " regardless of the instance count, so its threshold is ignored"
	case ReasonConnections:
		if d.To < d.From {
			return d.Basis.Connections.String()
		}
		return fmt.Sprintf("%s, but %s", d.demandForMore(), d.Basis.Connections)
	case ReasonWarmingUp:
		return d.onTheWay()
	case ReasonMetricsMissing:
		return d.unknown() + d.waiting("; ")
	case ReasonWouldOverload:
		return fmt.Sprintf("%s, but with one instance fewer, peaks would come too close to the scale-out threshold of %s for %s", d.belowThreshold(), d.upperLine(), d.Metric)
	case ReasonBursts:
		return fmt.Sprintf("%s, which calls for %d, but in the last %.0f minutes requests came in bursts faster than new instances can start", d.belowThreshold(), d.Wanted, modelSpan.Minutes())
	case ReasonOperator:
		if d.Changes() {
			return fmt.Sprintf("an operator set the count manually (the load calls for %d)", d.Wanted)
		}
		return fmt.Sprintf("an operator is holding it there (the load calls for %d)", d.Wanted)
	default:
		return "no decision has been made yet"
	}
}

// decisive returns the deciding metric and its measure.
func (d Decision) decisive() (Metric, shownMeasure) {
	for m := range metrics {
		if d.Metric == m.String() {
			return m, d.shown(m)
		}
	}
	return CPU, shownMeasure{}
}

// is describes the formatted value of a metric in words.
func (m Measure) is(of Metric, figure string) string {
	switch of {
	case Requests:
		return fmt.Sprintf("each instance gets %s requests/s", strings.TrimSuffix(figure, of.unit()))
	case InFlight:
		return fmt.Sprintf("requests in flight are at %s per instance", figure)
	case LatencyP50, LatencyP95, LatencyP99:
		return fmt.Sprintf("%s latency is at %s", strings.TrimPrefix(of.String(), "latency_"), figure)
	}
	if of == Own {
		return fmt.Sprintf("its custom metric is at %s per instance", figure)
	}
	if m.Cores > 0 {
		unit := "cores"
		if m.Cores == 1 {
			unit = "core"
		}
		return fmt.Sprintf("%s is at %s of the %s %s that an instance can use", of, figure, short(m.Cores, 1), unit)
	}
	if m.OfHost {
		return fmt.Sprintf("%s is at %s of the whole host (it has no limit)", of, figure)
	}
	return fmt.Sprintf("%s is at %s of its limit", of, figure)
}

func (d Decision) upperLine() string {
	m, is := d.decisive()
	return m.Amount(is.Band.Above)
}

// beyondThreshold describes how far the load is outside the band, in the direction
// of the wanted change.
func (d Decision) beyondThreshold() string {
	if d.Wanted > d.From {
		return d.aboveThreshold()
	}
	return d.belowThreshold()
}

func (d Decision) aboveThreshold() string {
	if kills := d.kills(); kills != "" {
		return kills
	}
	if d.Metric == ByModel {
		return d.load()
	}
	if d.Metric == byTest {
		return d.unexplainedCPU()
	}
	m, is := d.decisive()
	if each := d.Basis.Requests / float64(max(1, d.From)); m == Requests && is.Out <= is.Band.Above {
		// The newest rate has decided.
		is.Out = max(is.Out, each)
	}
	if is.Out <= is.Band.Above {
		// The decision came from the newest frame or a longer window.
		return fmt.Sprintf("%s, with peaks at or above its threshold of %s", is.is(m, m.Amount(is.Out)), m.Amount(is.Band.Above))
	}
	return fmt.Sprintf("%s, above its threshold of %s", is.is(m, m.Beside(is.Out, is.Band.Above)), m.Amount(is.Band.Above))
}

// belowThreshold lists all metrics, because all had to be below their thresholds.
func (d Decision) belowThreshold() string {
	if d.Metric == ByModel {
		return d.load()
	}
	var use, lines []string
	ofLimits := " of their limits"
	for n, measure := range d.Measures {
		if m := Metric(n); measure.Band != (Band{}) && !m.isLatency() {
			use = append(use, fmt.Sprintf("%s at %s", m, d.shown(m).brief(m.Beside(measure.In, measure.Band.Below))))
			lines = append(lines, m.Amount(measure.Band.Below))
			if !m.OfInstance() {
				ofLimits = ""
			}
		}
	}
	if len(use) < 2 {
		m, only := d.decisive()
		return fmt.Sprintf("%s, below its threshold of %s", only.is(m, m.Beside(only.In, only.Band.Below)), m.Amount(only.Band.Below))
	}
	use[0] = strings.Replace(use[0], " at ", " is at ", 1)
	return fmt.Sprintf("%s%s, below their thresholds of %s", list(use), ofLimits, list(lines))
}

func (d Decision) inBand() string {
	m, is := d.decisive()
	band := fmt.Sprintf("%s–%s", strings.TrimSuffix(m.Amount(is.Band.Below), m.unit()), m.Amount(is.Band.Above))
	if is.Out > is.Band.Above+epsilon {
		return fmt.Sprintf("%s, but its longer-term average is not above its target range of %s", is.is(m, m.Beside(is.Out, is.Band.Above)), band)
	}
	if is.Out >= is.Band.Below {
		return fmt.Sprintf("%s, within its target range of %s", is.is(m, m.Beside(is.Out, is.Band.Above)), band)
	}
	if is.In < is.Band.Below {
		return fmt.Sprintf("%s, below its target range of %s, but not for long enough yet", is.is(m, m.Beside(is.Out, is.Band.Below)), band)
	}
	return fmt.Sprintf("%s, but its longer-term average of %s is not below its target range of %s", is.is(m, m.Amount(is.Out)), m.Beside(is.In, is.Band.Below), band)
}

// bound explains a count that is held at, or was moved to, a bound.
func (d Decision) bound(name string) string {
	s := d.Scheduled
	atScheduledMin := d.Reason == ReasonAtMin && s.Min == d.To
	atScheduledMax := d.Reason == ReasonAtMax && s.Max == d.To
	if atScheduledMin || atScheduledMax {
		name = fmt.Sprintf("%s since %q", name, s.At)
	}
	switch {
	case d.Changes():
		return fmt.Sprintf("its %s is %d", name, d.To)
	case d.Reason == ReasonAtMax:
		return fmt.Sprintf("%s, which calls for %s, but %d is its %s", d.aboveThreshold(), d.breakdown(d.Wanted), d.To, name)
	default:
		return fmt.Sprintf("%s, but %d is its %s", d.belowThreshold(), d.To, name)
	}
}

func (d Decision) onTheWay() string {
	if d.Metric == "" {
		return fmt.Sprintf("none of its instances has served long enough to be measured (%d warming up, %d starting)%s",
			d.Warming, d.Starting, d.waiting("; "))
	}
	if d.Wanted > d.From {
		return fmt.Sprintf("%s, which calls for %d, but one sample may be a short burst (%d ready, %d starting)", d.aboveThreshold(), d.Wanted, d.Ready, d.Starting)
	}
	return fmt.Sprintf("%s, which calls for %d, and enough are running or starting (%d ready, %d of them warming up, %d starting)",
		d.aboveThreshold(), d.Wanted, d.Ready, d.Warming, d.Starting)
}

func (d Decision) unknown() string {
	switch {
	case d.Ready == 0:
		return "none of its instances is ready"
	case d.Missing == 0 && d.Blind:
		if d.Measures[Own].Band != (Band{}) {
			return "not every instance has reported its custom metric, so there is too little data to decide"
		}
		return "not every host has reported its clients' requests, so there is too little data to decide"
	case d.Missing == 0:
		return fmt.Sprintf("there are not enough samples yet of its %s", readyInstances(d.Ready))
	default:
		return fmt.Sprintf("%d of its %s sent no samples, so there is too little data to decide", d.Missing, readyInstances(d.Ready))
	}
}

func (d Decision) callsFor() string {
	if d.Metric == byTest {
		return ", so one more instance tests whether that is load" + d.cuts()
	}
	return fmt.Sprintf(", which calls for %d%s", d.Wanted, d.cuts())
}

// cuts lists the bounds applied between the formula's result and the final
// count.
func (d Decision) cuts() string {
	var b strings.Builder
	for _, l := range d.Limits {
		switch l.Reason {
		case ReasonMaxStep:
			fmt.Fprintf(&b, ", in steps: %d now", l.To)
		case ReasonAtMin:
			fmt.Fprintf(&b, ", %d is its minimum", l.To)
		case ReasonAtMax:
			fmt.Fprintf(&b, ", %d is its maximum", l.To)
		case ReasonStabilizing:
			fmt.Fprintf(&b, ", %d over the stabilization window", l.To)
		case ReasonWouldOverload:
			fmt.Fprintf(&b, ", %d to handle peaks", l.To)
		case ReasonConnections:
			fmt.Fprintf(&b, ", but %s", d.Basis.Connections)
		case ReasonBursts:
			fmt.Fprintf(&b, ", %d for the next burst", l.To)
		}
	}
	return b.String()
}

// share formats a fraction as a percentage.
func share(x float64) string { return CPU.Amount(x) }

// unit returns the suffix for values of the metric.
func (m Metric) unit() string {
	switch metricTable[m].origin {
	case ofInstance:
		return "%"
	case ofAnswers:
		return " ms"
	}
	if m == Requests {
		return "/s"
	}
	return ""
}

// shown converts x to the metric's display unit.
func (m Metric) shown(x float64) float64 {
	switch metricTable[m].origin {
	case ofInstance:
		return x * 100
	case ofAnswers:
		return x * 1000
	default:
		return x
	}
}

// Amount formats x for display as a percentage, a plain number or milliseconds,
// depending on the metric.
func (m Metric) Amount(x float64) string {
	return strconv.FormatFloat(math.Round(m.shown(x)*100)/100, 'f', -1, 64) + m.unit()
}

// Beside formats x with the fewest digits that still show which side of the
// threshold line it is on. For example, 0.2996 against 0.3 is shown as 29.96,
// not 30.
func (m Metric) Beside(x, line float64) string {
	value := m.shown(x)
	mark := m.shown(line)
	for digits := range 3 {
		s := strconv.FormatFloat(value, 'f', digits, 64)
		if shown, err := strconv.ParseFloat(s, 64); err == nil && (shown > mark+epsilon) == (x > line+epsilon) && (shown < mark-epsilon) == (x < line-epsilon) {
			return s + m.unit()
		}
	}
	return strconv.FormatFloat(value, 'f', 3, 64) + m.unit()
}

// list joins parts as in a sentence: "a, b and c".
func list(parts []string) string {
	last := len(parts) - 1
	if last < 1 {
		return strings.Join(parts, "")
	}
	return strings.Join(parts[:last], ", ") + " and " + parts[last]
}

func readyInstances(n int) string {
	if n == 1 {
		return "1 ready instance"
	}
	return strconv.Itoa(n) + " ready instances"
}
