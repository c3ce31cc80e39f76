package autoscale

// HasSlowed reports whether the service seems to need more instances because each does less than before, rather than
// because it gets more requests. On a host that other processes fill, the instances are then starved of CPU.
func (in Input) HasSlowed() bool {
	// tolerance allows for the noise in a rate of responses.
	const tolerance = 0.1
	c := consider(in)
	if !c.fresh || c.queues.newest().AtLimit() {
		return false
	}
	t, o := c.throughput, c.throughput.current
	if o.frames == 0 {
		// The queue may return, and its rate says little until then.
		return t.usable != t.confirmed
	}
	return o.from == 0 || o.mean < (1-tolerance)*max(o.carried, c.queues.rate(0, o.from))
}
