package overload

// clients follows how many clients give up, and when.
type clients struct {
	// leaving is the fraction that gives up, and patience the seconds after which they do.
	leaving, patience mean
	// haveLeft is set once many give up while requests wait, and stays set until none waits.
	haveLeft bool
}

func (c *clients) record(ended Counts, held float64) {
	gone := ended.Left + ended.Dropped
	// A few clients always cancel, so this takes more evidence than the other means.
	c.leaving.add(gone/(gone+ended.Answered), (gone+ended.Answered)/few*1.5)
	if c.patience == 0 && gone > 0 {
		c.patience = mean(ended.Patience / gone)
	}
	c.patience.add(ended.Patience/gone, gone)
	c.haveLeft = held > 0 && (c.haveLeft || c.leaving > most/2)
}

func (c *clients) areLeaving() bool { return c.haveLeft || c.leaving > most }

// patienceLimit returns the value of Limits.Patience.
func (c *clients) patienceLimit() float64 {
	if c.areLeaving() {
		return rise * float64(c.patience)
	}
	return 0
}
