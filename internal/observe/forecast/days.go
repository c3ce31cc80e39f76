package forecast

import (
	"context"
	"log/slog"
	"math"
	"time"

	"github.com/supervisord/supervisord/autoscale"
	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/decide/capacity"
)

// Days forecasts the load for today and the coming days from earlier days.
type Days struct {
	Cluster Cluster
	History Recorder
	// Decisions returns the latest decision for each service.
	Decisions func() map[string]autoscale.Decision
	Log       *slog.Logger

	found estimate[Outlook]
}

// Outlook is a load forecast.
type Outlook struct {
	// Needed maps service name to the instance count needed at the same time on
	// earlier days.
	Needed map[string]int
	// FullAt is when the hosts will run out of CPU at the growth rate of recent
	// days, or zero if that is not foreseeable.
	FullAt time.Time
	// expected maps service name to its load in the steps that follow start. It is nil without a host pool.
	expected map[string][]float64
	start    time.Time
}

// daysSpan is the length of history examined, and daysStep is its resolution.
const daysSpan, daysStep = 14 * 24 * time.Hour, 10 * time.Minute

// Outlook returns the latest forecast, or the zero value if this host is not
// the leader.
func (d *Days) Outlook() Outlook { return d.found.get() }

// expectedSpan covers the longest boot of a machine and the time until the next update.
const expectedSpan = 2 * time.Hour

// Expected returns a service's highest load between two times if the day resembles earlier days, in fully
// used instances. It returns 0 if that load is unknown or the cluster has no host pool.
func (d *Days) Expected(service string, from, to time.Time) (highest float64) {
	o := d.found.get()
	for n, load := range o.expected[service] {
		if start := o.start.Add(time.Duration(n) * daysStep); !start.After(to) && start.Add(daysStep).After(from) {
			highest = max(highest, load)
		}
	}
	return highest
}

// Lead updates the forecast periodically until ctx is canceled. If the history
// cannot be read, there is no forecast.
func (d *Days) Lead(ctx context.Context) error {
	return d.found.follow(ctx, updateInterval, func() Outlook {
		found, err := d.look(ctx)
		if err != nil && ctx.Err() == nil {
			d.Log.InfoContext(ctx, "cannot read the load of previous days", "err", err)
		}
		return found
	})
}

func (d *Days) look(ctx context.Context) (o Outlook, err error) {
	c, _ := d.Cluster.Current()
	var subjects []exchange.Subject
	var ahead []time.Duration
	decisions := d.Decisions()
	// Even a service that starts quickly has to wait for a machine.
	pooled := c.Spec.HostPool != nil && c.Spec.HostPool.Max > 0
	for name, s := range c.Services() {
		took := decisions[name].TimeToServe
		needsNoForecast := !pooled && took > 0 && took < autoscale.ForeseenFrom
		if s.Autoscale == nil || c.InPreview(name) || needsNoForecast {
			continue
		}
		subjects = append(subjects, exchange.Subject{Kind: exchange.OfService, Name: name})
		// Look ahead to the next update plus the start time. An unknown start
		// time may be measured before that update.
		ahead = append(ahead, max(took, autoscale.ForeseenFrom)+updateInterval)
	}
	services := len(subjects)
	cores := []float64{}
	for h := range c.Hosts.Values() {
		subjects = append(subjects, exchange.Subject{Kind: exchange.OfHost, Name: h.Name})
		cores = append(cores, h.CPUs)
	}
	now := d.Cluster.Now().UTC()
	steps := int(daysSpan / daysStep)
	recorded, err := d.History.Recorded(ctx, exchange.RecordedQuery{Subjects: subjects, From: now.Truncate(daysStep).Add(-daysSpan), Step: daysStep, Steps: steps})
	if err != nil {
		return o, err
	}
	o.Needed = map[string]int{}
	if pooled {
		o.expected, o.start = map[string][]float64{}, now.Truncate(daysStep)
	}
	for n, took := range ahead {
		load := loadOf(recorded.Subjects[n], daysStep, steps)
		if needed := load.Floor(took + daysStep); needed > 0 {
			o.Needed[subjects[n].Name] = needed
		}
		if pooled {
			o.expected[subjects[n].Name] = load.Expected(int(expectedSpan / daysStep))
		}
	}
	// The utilization of a changing number of hosts shows no trend.
	if left := capacity.FullIn(daysStep, useOf(recorded.Subjects[services:], cores, steps)); left > 0 && !pooled {
		o.FullAt = now.Add(left)
	}
	return o, nil
}

// useOf returns, for each step, the fraction of all cores in use on the hosts
// that have data for that step.
func useOf(hosts []exchange.Recording, cores []float64, steps int) []float64 {
	use := make([]float64, steps)
	for n := range use {
		busy := 0.
		all := 0.
		for h, r := range hosts {
			if figures := r.Columns[exchange.ColumnCPU]; n < len(figures) && figures[n].Known() {
				busy += float64(figures[n]) * cores[h]
				all += cores[h]
			}
		}
		if use[n] = math.NaN(); all > 0 {
			use[n] = busy / all
		}
	}
	return use
}
