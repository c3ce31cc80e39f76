package capacity

import (
	"context"
	"fmt"
	"math"

	"github.com/supervisord/supervisord/autoscale"
)

// Comparison holds the outcomes of two policies under the same load.
type Comparison struct {
	Today Outcome `json:"today"`
	Edit  Outcome `json:"edit"`
	// RecordedHours is the number of instance-hours actually recorded, or 0 if
	// unknown.
	RecordedHours float64 `json:"recorded_hours,omitzero"`
	// Doubt is the reason why the simulation does not describe the service, or
	// "" if nothing measured contradicts it.
	Doubt string `json:"doubt,omitzero"`
}

// Compare simulates the active policy with load and an edited policy with
// resized, which is the same load adjusted for the edit's instance size and
// parking. Simulating a day takes seconds; canceling ctx stops it early.
func Compare(ctx context.Context, today, edit autoscale.Policy, load, resized Load) (Comparison, error) {
	c, _, err := CompareCounts(ctx, today, edit, load, resized)
	return c, err
}

// Counts holds the mean simulated instance count of two policies in each step of a
// load, or NaN for a step without data.
type Counts struct{ Today, Edit []float64 }

// CompareCounts is like Compare, and also returns the instance counts over time.
func CompareCounts(ctx context.Context, today, edit autoscale.Policy, load, resized Load) (c Comparison, counts Counts, err error) {
	if load.Span() == 0 {
		return c, counts, ErrNothingRecorded
	}
	c.Today, counts.Today = simulate(ctx, today, load)
	c.Edit, counts.Edit = simulate(ctx, edit, resized)
	if ctx.Err() != nil {
		return Comparison{}, Counts{}, ctx.Err()
	}
	c.Doubt = load.doubt(c.Today)
	for _, m := range load.known().Moments {
		if m.Instances > 0 {
			c.RecordedHours += m.Instances * load.Step.Hours()
		}
	}
	return c, Counts{load.withGaps(counts.Today), resized.withGaps(counts.Edit)}, nil
}

// withGaps spreads the values of the steps with data over all steps.
func (l Load) withGaps(known []float64) []float64 {
	all := make([]float64, len(l.Moments))
	for n, m := range l.Moments {
		if all[n] = math.NaN(); !math.IsNaN(m.CPU) {
			all[n] = known[0]
			known = known[1:]
		}
	}
	return all
}

// Confidence describes how closely the model matches the recorded
// latency and instance-hours.
func (c Comparison) Confidence() string {
	if c.Doubt != "" {
		return "poor: " + c.Doubt
	}
	if c.RecordedHours == 0 {
		return "not checked: no instances are recorded for this load"
	}
	off := math.Abs(c.Today.InstanceHours/c.RecordedHours - 1)
	how := "good"
	switch {
	case off > .3:
		how = "poor"
	case off > .12:
		how = "fair"
	}
	return fmt.Sprintf("%s: the model gives %.1f instance-hours for the active policy, and %.1f were recorded", how, c.Today.InstanceHours, c.RecordedHours)
}

// Sentence summarizes the comparison in one line.
func (c Comparison) Sentence() string {
	text := fmt.Sprintf("%.1f instance-hours instead of %.1f, %s late instead of %s, at most %d instances instead of %d",
		c.Edit.InstanceHours, c.Today.InstanceHours, percent(c.Edit.Late), percent(c.Today.Late), c.Edit.Most, c.Today.Most)
	if c.Edit.ParkedHours+c.Today.ParkedHours > 0 {
		text += fmt.Sprintf(", %.1f parked hours instead of %.1f", c.Edit.ParkedHours, c.Today.ParkedHours)
	}
	return text
}

// percent formats a fraction as a percentage, with two decimals below 1%.
func percent(share float64) string {
	switch p := 100 * share; {
	case p == 0:
		return "0 %"
	case p < .01:
		return "under 0.01 %"
	case p < 1:
		return fmt.Sprintf("%.2f%%", p)
	default:
		return fmt.Sprintf("%.1f%%", p)
	}
}
