package accesslog

import (
	"cmp"
	"math"
	"slices"
	"time"
)

// Counts sums up attempts at one instance, or at several. The zero Counts is
// that of none.
type Counts struct {
	Requests uint64 `json:"requests"`
	Errors   uint64 `json:"errors"`
	// Unanswered are those of the Errors that were 502 or 504.
	Unanswered uint64 `json:"unanswered,omitempty"`
	// Classes count the answers by the first digit of their status, from 2xx to
	// 5xx.
	Classes [4]uint64 `json:"classes,omitzero"`
	// Clients is a fair sample of the clients, in order: those with the least
	// numbers. The highest bit is set for one that was left without an answer.
	Clients []uint32 `json:"clients,omitempty"`
	// Buckets count the attempts by the time they took: bucket n those up to
	// Bound(n), and more than Bound(n-1).
	Buckets []uint64 `json:"buckets,omitempty"`
	// Abandoned are the same buckets for attempts whose client gave up before the answer. No
	// other field counts them: they are load, but no fault of an instance.
	Abandoned []uint64 `json:"abandoned,omitempty"`
}

const (
	flagged = 1 << 31
	// sampled is how many clients are remembered.
	sampled = 16
)

// meet takes a client, with or without its flag, into the sample.
func (c *Counts) meet(client uint32) {
	at, known := slices.BinarySearchFunc(c.Clients, client, func(a, b uint32) int { return cmp.Compare(a&^flagged, b&^flagged) })
	switch {
	case client&^flagged == 0:
	case known:
		if c.Clients[at]|client != c.Clients[at] {
			c.Clients = slices.Clone(c.Clients)
			c.Clients[at] |= client
		}
	case at < sampled:
		// Counts are copied, and their clients are not.
		c.Clients = slices.Insert(slices.Clone(c.Clients), at, client)
		c.Clients = c.Clients[:min(len(c.Clients), sampled)]
	}
}

// ClientsUnanswered is how many clients of the sample were left without an
// answer at least once, and how many there are in it.
func (c Counts) ClientsUnanswered() (unanswered, of int) {
	for _, client := range c.Clients {
		if client&flagged != 0 {
			unanswered++
		}
	}
	return unanswered, len(c.Clients)
}

// buckets is how many there are: the last one is without an upper bound.
const buckets = 40

// Bound is the longest time of a bucket: 1 ms and then √2 times the one before,
// up to 12 minutes.
func Bound(n int) time.Duration {
	if n >= buckets-1 {
		return math.MaxInt64
	}
	return time.Duration(float64(time.Millisecond) * math.Pow(math.Sqrt2, float64(n)))
}

// bucket is the one for a time.
func bucket(d time.Duration) int {
	if d <= time.Millisecond {
		return 0
	}
	// Rounded a little down, so that a bound itself is in its own bucket.
	n := int(math.Ceil(2*math.Log2(float64(d)/float64(time.Millisecond)) - 1e-9))
	return min(n, buckets-1)
}

// Add counts one attempt.
func (c *Counts) Add(a Attempt) {
	if a.Status == 0 {
		c.Abandoned = counted(c.Abandoned, a.Took)
		return
	}
	c.Requests++
	if class := a.Status/100 - 2; class >= 0 && class < len(c.Classes) {
		c.Classes[class]++
	}
	if a.Error() {
		c.Errors++
	}
	if a.Unanswered() {
		c.Unanswered++
		a.Client |= flagged
	}
	c.meet(a.Client)
	c.Buckets = counted(c.Buckets, a.Took)
}

// counted adds a time to buckets.
func counted(all []uint64, took time.Duration) []uint64 {
	if all == nil {
		all = make([]uint64, buckets)
	}
	all[bucket(took)]++
	return all
}

// Merge adds what others have counted.
func (c *Counts) Merge(o Counts) {
	c.Requests += o.Requests
	c.Errors += o.Errors
	c.Unanswered += o.Unanswered
	for class, n := range o.Classes {
		c.Classes[class] += n
	}
	for _, client := range o.Clients {
		c.meet(client)
	}
	c.Buckets, c.Abandoned = merged(c.Buckets, o.Buckets), merged(c.Abandoned, o.Abandoned)
}

// merged is the sum of two lists of buckets. It changes neither.
func merged(a, b []uint64) []uint64 {
	if len(b) == 0 {
		return a
	}
	sum := make([]uint64, buckets)
	copy(sum, a)
	for n, k := range b[:min(len(b), buckets)] {
		sum[n] += k
	}
	return sum
}

// Sent is how many attempts there were, with the abandoned ones.
func (c Counts) Sent() uint64 { return c.Requests + Counts{Buckets: c.Abandoned}.Timed() }

// Waited is Percentile with the abandoned attempts. Their answers would have taken longer
// than their clients waited, so they never lower it.
func (c Counts) Waited(share float64) time.Duration {
	if len(c.Abandoned) == 0 {
		return c.Percentile(share)
	}
	return max(c.Percentile(share), Counts{Buckets: merged(c.Buckets, c.Abandoned)}.Percentile(share))
}

// ErrorRate is the share of the attempts that went wrong; 0 of none.
func (c Counts) ErrorRate() float64 {
	if c.Requests == 0 {
		return 0
	}
	return float64(c.Errors) / float64(c.Requests)
}

// Timed is how many attempts are in the buckets.
func (c Counts) Timed() (n uint64) {
	for _, k := range c.Buckets {
		n += k
	}
	return n
}

// Quantile is the bound of the bucket in which a share of the attempts has
// ended, and its number; 0 and -1 of none.
func (c Counts) Quantile(share float64) (within time.Duration, n int) {
	all, sum := c.Timed(), uint64(0)
	if all == 0 {
		return 0, -1
	}
	for n, k := range c.Buckets {
		if sum += k; float64(sum) >= share*float64(all) {
			return Bound(n), n
		}
	}
	return Bound(buckets - 1), buckets - 1
}

// Percentile is the time within which a share of the attempts has ended, with the
// times of a bucket taken to be spread evenly; 0 of none.
func (c Counts) Percentile(share float64) time.Duration {
	_, n := c.Quantile(share)
	if n < 0 {
		return 0
	}
	var before uint64
	for _, k := range c.Buckets[:n] {
		before += k
	}
	from, to := time.Duration(0), Bound(n)
	if n > 0 {
		from = Bound(n - 1)
	}
	if n == buckets-1 {
		return from
	}
	part := (share*float64(c.Timed()) - float64(before)) / float64(c.Buckets[n])
	return from + time.Duration(min(1, max(0, part))*float64(to-from))
}

// Slower is how many attempts took longer than all those of a bucket.
func (c Counts) Slower(than int) (n uint64) {
	for at, k := range c.Buckets {
		if at > than {
			n += k
		}
	}
	return n
}
