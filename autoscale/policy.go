package autoscale

import "time"

// defaultOutCooldown is skipped if the CPU is saturated. A longer cooldown is
// not.
const defaultOutCooldown = 10 * time.Second

// Limits of a policy.
const (
	// MinSampleEvery and MaxSampleEvery bound Policy.SampleEvery.
	MinSampleEvery = 250 * time.Millisecond
	MaxSampleEvery = time.Minute
	// MaxFrames is the maximum number of frames a caller needs to retain. No
	// valid policy looks back further.
	MaxFrames = 3600
)

// Scale-in defaults, which Decide shortens for fast-starting services.
const (
	defaultInWindow        = 30 * time.Second
	defaultInStabilization = 3 * time.Minute
	defaultInCooldown      = time.Minute
)

func defaultOutStep() Step { return Step{Count: 4, Fraction: 1} }

func defaultOutWindow(every time.Duration) time.Duration {
	return max(2*every, 500*time.Millisecond)
}

func defaultBands() Bands { return Bands{CPU: {Above: 0.8, Below: 0.5}} }

func defaultInStep() Step { return Step{Count: 1, Fraction: 0.25} }

// None is a stabilization, cooldown or warm-up that the operator has explicitly
// set to zero. A plain zero means "not set".
const None time.Duration = -1

// Policy is the autoscaling configuration of one service. A zero duration or
// step selects the default, which WithDefaults fills in.
type Policy struct {
	// Min and Max are the inclusive bounds on the number of instances. Min is
	// at least 1, because without an instance there is no load to trigger a
	// scale-out.
	Min int `json:"min"`
	Max int `json:"max"`
	// Bands holds the utilization range to stay within for each metric. The
	// default, 50% to 80% of the CPU limit, selects the queueing model. The
	// upper threshold of a latency is an objective for that model.
	Bands Bands `json:"inline,omitzero"`
	// ExplicitCPU is set if an operator wrote the values of the default CPU band,
	// which then are thresholds.
	ExplicitCPU bool `json:"explicit_cpu,omitzero"`
	// SampleEvery is the sampling interval. The default is 1s and the minimum
	// is 250ms.
	SampleEvery time.Duration `json:"sample_every"`
	// Out and In set the pace of scaling out and scaling in.
	Out Pace `json:"scale_out"`
	In  Pace `json:"scale_in"`
	// WarmUp is how long an instance's usage is ignored after it becomes ready,
	// while it fills caches and compiles code. The default is 5s.
	WarmUp time.Duration `json:"warm_up"`
	// Schedule overrides the bounds at certain times.
	Schedule []Scheduled `json:"schedule,omitempty"`
}

// Band is the utilization range that needs no action, as fractions of the
// container's limit: 0.7 is 70%. Bands of request metrics are in requests,
// requests per second and seconds. The band of an application metric is in that
// metric's unit.
type Band struct {
	// Above is the mean utilization above which the service scales out.
	Above float64 `json:"scale_out_above"`
	// Below is the mean utilization below which the service may scale in.
	Below float64 `json:"scale_in_below"`
}

// UpTo returns the band for a request metric with the given per-instance
// maximum. The lower threshold is half of the maximum.
func UpTo(most float64) Band { return Band{Above: most, Below: most / 2} }

// Automatic reports whether the policy has no thresholds, so that the queueing model
// alone sizes the service.
func (p Policy) Automatic() bool { return p.thresholds() == Bands{} }

// modeled reports whether the queueing model has a vote.
func (p Policy) modeled() bool { return p.Automatic() || p.looks(Metric.isLatency) }

// thresholds returns the bands that an operator has set as thresholds. Latency
// is an objective, and the default CPU band stands for the model.
func (p Policy) thresholds() Bands {
	bands := p.Bands
	clear(bands[LatencyP50 : LatencyP99+1])
	if bands == defaultBands() && !p.ExplicitCPU {
		return Bands{}
	}
	return bands
}

// OfClients reports whether the policy uses a request metric.
func (p Policy) OfClients() bool { return p.looks(Metric.OfClients) }

// OfService reports whether the policy uses a metric that the load balancers or
// the application measure for the entire service.
func (p Policy) OfService() bool { return p.looks(func(m Metric) bool { return !m.OfInstance() }) }

func (p Policy) looks(at func(Metric) bool) bool {
	for m, band := range p.Bands {
		if at(Metric(m)) && band != (Band{}) {
			return true
		}
	}
	return false
}

// Pace limits how fast a service scales in one direction.
type Pace struct {
	// Window is the period over which utilization is averaged. The default is
	// two samples (at least 500ms) for Out and 30s for In.
	Window time.Duration `json:"window"`
	// Stabilization is how long a change must have been needed. The most
	// conservative count in this period is used. The default is none for Out
	// and 3m for In.
	Stabilization time.Duration `json:"stabilization"`
	// Cooldown is the minimum time since the last scale-out for Out (default
	// 10s), or since any change for In (default 60s).
	Cooldown time.Duration `json:"cooldown"`
	// MaxStep limits a single change. The default is the larger of 4 and the
	// current count for Out, and of 1 and a quarter of the count for In.
	MaxStep Step `json:"max_step"`
}

// Step limits a single change of the count. If both fields are set, the larger
// applies. A step is always at least one instance.
type Step struct {
	// Count is a number of instances. Fraction is relative to the current count
	// and rounded down: 0.25 of 10 instances is 2.
	Count    int     `json:"count,omitzero"`
	Fraction float64 `json:"fraction,omitzero"`
}

// from returns the largest change that is allowed from n instances.
func (s Step) from(n int) int {
	return max(1, s.Count, int(s.Fraction*float64(n)+epsilon))
}

// WithDefaults returns the policy with defaults for all unset fields. None is
// preserved.
func (p Policy) WithDefaults() Policy {
	if p.Bands == (Bands{}) {
		p.Bands = defaultBands()
	}
	p.SampleEvery = or(p.SampleEvery, time.Second)
	p.WarmUp = or(p.WarmUp, 5*time.Second)

	p.Out.Window = or(p.Out.Window, defaultOutWindow(p.SampleEvery))
	p.Out.Stabilization = or(p.Out.Stabilization, None)
	p.Out.Cooldown = or(p.Out.Cooldown, defaultOutCooldown)
	if p.Out.MaxStep == (Step{}) {
		p.Out.MaxStep = defaultOutStep()
	}

	p.In.Window = or(p.In.Window, max(2*p.SampleEvery, defaultInWindow))
	p.In.Stabilization = or(p.In.Stabilization, defaultInStabilization)
	p.In.Cooldown = or(p.In.Cooldown, defaultInCooldown)
	if p.In.MaxStep == (Step{}) {
		p.In.MaxStep = defaultInStep()
	}
	return p
}

// Span returns how far back Decide looks, which is the history that
// Input.Frames should cover.
func (p Policy) Span() time.Duration {
	p = p.resolved()
	if p.modeled() {
		return max(p.Out.span(), p.In.span(), modelSpan)
	}
	return max(p.Out.span(), p.In.span(), leastSpan)
}

const (
	// modelSpan is the history that the model learns from. It is long enough to
	// see several runs of a job that runs every five minutes.
	modelSpan = 15 * time.Minute
	// leastSpan is the history needed to learn the cost of a request.
	leastSpan = 30 * time.Second
)

// resolved returns the policy with defaults filled in and None replaced by
// zero.
func (p Policy) resolved() Policy {
	p = p.WithDefaults()
	for _, d := range []*time.Duration{
		&p.WarmUp,
		&p.Out.Stabilization, &p.Out.Cooldown,
		&p.In.Stabilization, &p.In.Cooldown,
	} {
		*d = max(*d, 0)
	}
	return p
}

// span returns the history that this pace needs: the age of the start of the
// oldest window considered.
func (p Pace) span() time.Duration { return p.Window + p.Stabilization }

func or(d, fallback time.Duration) time.Duration {
	if d == 0 {
		return fallback
	}
	return d
}
