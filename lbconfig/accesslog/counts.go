package accesslog

import (
	"cmp"
	"math"
	"slices"
	"time"
)

// Counts aggregates the attempts on one or more instances. The zero value has
// no attempts.
type Counts struct {
	Requests uint64 `json:"requests"`
	Errors   uint64 `json:"errors"`
	// Unanswered is the number of Errors that were 502 or 504.
	Unanswered uint64 `json:"unanswered,omitempty"`
	// Classes counts the responses by status class, from 2xx to 5xx.
	Classes [4]uint64 `json:"classes,omitzero"`
	// Clients is an unbiased sample of the clients: the lowest hashes, in
	// order. The highest bit is set if the client had an unanswered request.
	Clients []uint32 `json:"clients,omitempty"`
	// FailedClients has the lowest few hashes of the clients that got an error or gave up, in order.
	FailedClients []uint32 `json:"-"`
	// Buckets counts the attempts by duration. Bucket n holds those above
	// Bound(n-1) and up to Bound(n).
	Buckets []uint64 `json:"buckets,omitempty"`
	// Fine locates the attempts of Buckets more precisely.
	Fine Fine `json:"-"`
	// Abandoned holds the same buckets for attempts whose client gave up before
	// the response. No other field counts them, because they are load but not
	// the instance's fault.
	Abandoned []uint64 `json:"abandoned,omitempty"`
}

const (
	flagged = 1 << 31
	// clientSampleSize is the size of the client sample.
	clientSampleSize = 16
	// mostFailedClients limits FailedClients.
	mostFailedClients = 4
)

// sampleClient adds a client, with or without its flag, to the sample. If shared
// is set, the sample is cloned before it is changed.
func (c *Counts) sampleClient(client uint32, shared bool) {
	if client&^flagged == 0 || (len(c.Clients) >= clientSampleSize && client&^flagged > c.Clients[len(c.Clients)-1]&^flagged) {
		return
	}
	at, known := slices.BinarySearchFunc(c.Clients, client, func(a, b uint32) int { return cmp.Compare(a&^flagged, b&^flagged) })
	if known && c.Clients[at]|client == c.Clients[at] {
		return
	}
	if shared {
		c.Clients = slices.Clone(c.Clients)
	}
	if known {
		c.Clients[at] |= client
	} else if at < clientSampleSize {
		c.Clients = slices.Insert(c.Clients[:min(len(c.Clients), clientSampleSize-1)], at, client)
	}
}

func (c *Counts) addFailedClient(client uint32) {
	at, known := slices.BinarySearch(c.FailedClients, client)
	if client != 0 && !known && at < mostFailedClients {
		all := slices.Insert(slices.Clip(c.FailedClients), at, client)
		c.FailedClients = all[:min(len(all), mostFailedClients)]
	}
}

// ClientsUnanswered returns the number of sampled clients that had at least one
// unanswered request, and the sample size.
func (c Counts) ClientsUnanswered() (unanswered, of int) {
	for _, client := range c.Clients {
		if client&flagged != 0 {
			unanswered++
		}
	}
	return unanswered, len(c.Clients)
}

// buckets is the number of buckets. The last has no upper bound.
const buckets = 40

// Bound returns the upper bound of bucket n. It starts at 1ms and grows by a
// factor of √2 per bucket, up to 12 minutes.
func Bound(n int) time.Duration {
	if n >= buckets-1 {
		return math.MaxInt64
	}
	return time.Duration(float64(time.Millisecond) * math.Pow(math.Sqrt2, float64(n)))
}

// Add counts one attempt.
func (c *Counts) Add(a Attempt) {
	bucket, part := locate(a.Took)
	if a.Status == 0 || a.Error() {
		c.addFailedClient(a.Client)
	}
	if a.Status == 0 {
		c.Abandoned = counted(c.Abandoned, bucket)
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
	c.sampleClient(a.Client, true)
	c.Buckets = counted(c.Buckets, bucket)
	c.Fine.Add(bucket, part, 1)
}

// counted adds an attempt to a bucket.
func counted(all []uint64, bucket int) []uint64 {
	if all == nil {
		all = make([]uint64, buckets)
	}
	all[bucket]++
	return all
}

// Merge adds the counts of o to c. It does not affect copies of c.
func (c *Counts) Merge(o Counts) {
	for _, client := range o.Clients {
		c.sampleClient(client, true)
	}
	c.Buckets, c.Abandoned = merged(c.Buckets, o.Buckets), merged(c.Abandoned, o.Abandoned)
	if len(o.Fine) > 0 {
		c.Fine = slices.Clone(c.Fine)
	}
	o.Clients = nil
	o.Buckets = nil
	o.Abandoned = nil
	c.Absorb(o)
}

// Absorb is like Merge, but changes the slices of c in place, which makes long
// sums much faster. c must not share its slices with another Counts.
func (c *Counts) Absorb(o Counts) {
	c.Requests += o.Requests
	c.Errors += o.Errors
	c.Unanswered += o.Unanswered
	for class, n := range o.Classes {
		c.Classes[class] += n
	}
	for _, client := range o.Clients {
		c.sampleClient(client, false)
	}
	for _, client := range o.FailedClients {
		c.addFailedClient(client)
	}
	c.Buckets, c.Abandoned = addBuckets(c.Buckets, o.Buckets), addBuckets(c.Abandoned, o.Abandoned)
	c.Fine.Absorb(o.Fine)
}

// merged returns the sum of two bucket lists without modifying either.
func merged(a, b []uint64) []uint64 {
	if len(b) == 0 {
		return a
	}
	return addBuckets(addBuckets(nil, a), b)
}

// addBuckets adds b to sum in place and returns the updated sum.
func addBuckets(sum, b []uint64) []uint64 {
	if len(b) > 0 && len(sum) < buckets {
		sum = append(make([]uint64, 0, buckets), sum...)[:buckets]
	}
	for n, k := range b[:min(len(b), buckets)] {
		sum[n] += k
	}
	return sum
}

// Sent returns the number of attempts, including abandoned ones.
func (c Counts) Sent() uint64 { return c.Requests + Counts{Buckets: c.Abandoned}.Timed() }

// Waited is like Percentile but includes abandoned attempts. Their responses
// would have taken longer than the clients waited, so they never lower the
// result.
func (c Counts) Waited(share float64) time.Duration {
	if len(c.Abandoned) == 0 {
		return c.Percentile(share)
	}
	return max(c.Percentile(share), Counts{Buckets: merged(c.Buckets, c.Abandoned), Fine: c.Fine}.Percentile(share))
}

// ErrorRate returns the fraction of attempts that failed, or 0 if there are
// none.
func (c Counts) ErrorRate() float64 {
	if c.Requests == 0 {
		return 0
	}
	return float64(c.Errors) / float64(c.Requests)
}

// Timed returns the number of attempts in the buckets.
func (c Counts) Timed() (n uint64) {
	for _, k := range c.Buckets {
		n += k
	}
	return n
}

// Quantile returns the upper bound and index of the bucket that contains the
// given quantile, or 0 and -1 if there are no attempts.
func (c Counts) Quantile(share float64) (within time.Duration, n int) {
	all := c.Timed()
	sum := uint64(0)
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

// Percentile returns the duration within which the given fraction of attempts
// completed. It interpolates linearly within a part of a bucket, or within the
// bucket for attempts that Fine does not cover. It returns 0 if there are no
// attempts.
func (c Counts) Percentile(share float64) time.Duration {
	_, n := c.Quantile(share)
	if n < 0 {
		return 0
	}
	if n >= buckets-1 {
		return Bound(buckets - 2)
	}
	var before uint64
	for _, k := range c.Buckets[:n] {
		before += k
	}
	return c.within(n, share*float64(c.Timed())-float64(before))
}

// Slower returns the number of attempts in buckets above the given index.
func (c Counts) Slower(than int) (n uint64) {
	for at, k := range c.Buckets {
		if at > than {
			n += k
		}
	}
	return n
}
