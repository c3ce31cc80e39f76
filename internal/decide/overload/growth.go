package overload

// growth follows the instances that are added to a site in trouble. They can serve in time, so they should get the
// newest requests and work off the backlog with the capacity that those leave.
type growth struct {
	// instances is the highest count so far. An instance that returns adds nothing to it.
	instances float64
	// expected is the throughput that the count promises. It is 0 unless instances have just been added, at addedAt.
	expected, addedAt float64
}

// observe records a report. capacity is the throughput that has been measured so far.
func (g *growth) observe(in step, capacity float64) {
	if in.now-g.addedAt > calm {
		g.expected = 0
	}
	if g.instances > 0 && in.Instances > g.instances {
		g.expected, g.addedAt = max(g.expected, capacity)*in.Instances/g.instances, in.now
	}
	g.instances = max(g.instances, in.Instances)
}

func (g *growth) isRecent() bool { return g.expected > 0 }
