package overload

import (
	"maps"
	"math"
	"slices"
)

const (
	// fresh is the longest time between two reports of a host that has trouble, in seconds. nginx sends five per second.
	fresh = 1.5
	// rateMemory and usualMemory are the seconds over which the current and the usual rates are averaged.
	rateMemory, usualMemory = 1, 30
)

// host has the recent reports of one host.
type host struct {
	at   float64
	last Report
	// recent sums the frequent reports, of which the older ones count less.
	recent Report
	// usual is the responses per second and instance while the site has no trouble, which rests on usualSeconds.
	usual, usualSeconds float64
}

func (h *host) record(now float64, r Report, isTroubled bool) {
	if !isTroubled && r.Seconds > 0 && r.Instances > 0 {
		// The weight of an idle period is limited, and the first reports count fully.
		seconds := min(r.Seconds, usualMemory)
		h.usualSeconds = seconds + h.usualSeconds*math.Exp(-seconds/usualMemory)
		h.usual += seconds / h.usualSeconds * (r.all().Answered/r.Seconds/r.Instances - h.usual)
	}
	h.at, h.last = now, r
	if r.Seconds > fresh {
		h.recent = Report{}
		return
	}
	kept := math.Exp(-r.Seconds / rateMemory)
	h.recent = Report{
		Seconds: r.Seconds + kept*h.recent.Seconds,
		Heavy:   r.Heavy.plus(h.recent.Heavy, kept),
		Others:  r.Others.plus(h.recent.Others, kept),
	}
}

// load is the sum of all hosts. Open and Held are current, and the other counts are per second.
type load struct {
	Report
	// usual is the responses per second without trouble, for the current number of instances.
	usual float64
	hosts float64
}

// sum adds up the hosts that have just reported. Its Seconds are the shortest time on which a host's rates rest.
func sum(hosts map[string]*host, now float64) load {
	total := load{Seconds: math.Inf(1)}
	for _, name := range slices.Sorted(maps.Keys(hosts)) {
		h := hosts[name]
		total.usual += h.usual * h.last.Instances
		if now-h.at > fresh {
			continue
		}
		total.hosts++
		total.Seconds = min(total.Seconds, h.recent.Seconds)
		total.Heavy = total.Heavy.plus(rates(h.recent.Heavy, h.last.Heavy, h.recent.Seconds), 1)
		total.Others = total.Others.plus(rates(h.recent.Others, h.last.Others, h.recent.Seconds), 1)
	}
	return total
}

func rates(recent, last Counts, seconds float64) (perSecond Counts) {
	if seconds > 0 {
		perSecond = perSecond.plus(recent, 1/seconds)
	}
	perSecond.Open, perSecond.Held = last.Open, last.Held
	return perSecond
}

// share returns a host's part of a limit. It follows the host's requests, so that they wait equally long on all hosts.
func share(limit float64, own, total Counts, hosts float64) float64 {
	if limit == 0 {
		return 0
	}
	if spare := limit - total.demand(); spare >= 0 {
		return max(1, own.demand()+spare/hosts)
	}
	return max(1, limit*own.demand()/total.demand())
}

// few is the number of requests over which a mean averages.
const few = 4

// mean is a moving average.
type mean float64

func (m *mean) add(value, count float64) {
	if count > 0 {
		*m += mean((1 - math.Pow(1-1.0/few, count)) * (value - float64(*m)))
	}
}
