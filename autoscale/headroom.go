package autoscale

import "time"

const (
	// tightUntil and slackFrom are the times to serve up to which a service
	// runs tight, and from which it has full head room. A load that doubles
	// within seconds is answered in time by the first kind only.
	tightUntil = 2 * time.Second
	slackFrom  = 30 * time.Second
)

// tightness is 1 where new instances serve at once, 0 where they take long or
// where it is not known, and in between in proportion.
func tightness(timeToServe time.Duration) float64 {
	if timeToServe <= 0 {
		return 0
	}
	return min(1, max(0, float64(slackFrom-timeToServe)/float64(slackFrom-tightUntil)))
}

// target is the utilisation that a change of the count aims at: the middle of
// the band, and for a tight service halfway from there to the upper line. With
// the default lines it is two thirds of the way: noise around them does not make
// a service grow, see steadyWindow.
func (p Policy) target(m Metric, tight float64) float64 {
	b, way := p.Bands[m], 2.0/3
	if p.ownLines() {
		way = 0.5
	}
	middle := (b.Above + b.Below) / 2
	return middle + tight*(b.Above-middle)*way
}

// surplus is the utilisation inside the band up to which there are too many
// instances. For a tight service that is the target. One that starts slowly
// keeps what it has down to its lower line: it would be missed for longer than
// a peak lasts.
func (p Policy) surplus(m Metric, tight float64) float64 {
	below := p.Bands[m].Below
	return below + tight*(p.target(m, tight)-below)
}

// tightOutWindow is the time after which a load between its line and saturation
// makes a service grow whose new instances serve at once. Nobody waits for an
// answer before the CPU is full, and what is full is answered without delay.
const tightOutWindow = 30 * time.Second

// steadyWindow is the window that a load below saturation is judged by when
// growing.
func (p Policy) steadyWindow(tight float64) time.Duration {
	window := p.Out.Window
	if p.ownLines() || window != defaultOutWindow(p.SampleEvery) || window >= tightOutWindow {
		return window
	}
	return window + time.Duration(tight*float64(tightOutWindow-window)).Round(time.Second)
}

// peakLine is the utilisation that peaks of Out.Window may come to: a tenth
// below the upper line. A tight service may fill what it has up to saturation,
// unless an operator has drawn the line.
func (p Policy) peakLine(m Metric, tight float64) float64 {
	line := overloadHeadroom * p.Bands[m].Above
	if p.ownLines() {
		return line
	}
	return line + tight*max(0, saturation-line)
}

// nearlyAll is the share of what instances can do up to which they answer the
// requests of a peak in time.
const nearlyAll = 0.95

// fits is the demand in instances' worth that one of them can take for a while.
// Where new ones serve at once it may be nearly all; the longer they take, the
// nearer it is to the upper line.
func (p Policy) fits(tight float64) float64 {
	above := p.Bands[CPU].Above
	return above + tight*(nearlyAll-above)
}

// Where new instances serve at once, what has left is back in time, and a
// service may shrink as soon as a minute's peaks allow it.
const (
	tightInStabilization = 30 * time.Second
	tightInCooldown      = 10 * time.Second
	tightInStep          = 1
)

// atPaceOf is the pace of shrinking with its defaults as they suit a service
// that is so tight. What an operator has set otherwise stays.
func (p Pace) atPaceOf(tight float64) Pace {
	between := func(slack, tightest time.Duration) time.Duration {
		return slack - time.Duration(tight*float64(slack-tightest)).Round(time.Second)
	}
	if p.Stabilization == defaultInStabilization {
		p.Stabilization = between(p.Stabilization, tightInStabilization)
	}
	if p.Cooldown == defaultInCooldown {
		p.Cooldown = between(p.Cooldown, tightInCooldown)
	}
	if p.MaxStep == defaultInStep() {
		p.MaxStep.Fraction += tight * (tightInStep - p.MaxStep.Fraction)
	}
	return p
}
