package history

import (
	"encoding/binary"
	"errors"
	"math"
	"slices"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/decide/traffic"
	"github.com/supervisord/supervisord/lbconfig/accesslog"
)

// columns lists a row's columns by their number in files. Add new columns at
// the end, and never reuse a number.
var columns = [...]exchange.Column{
	exchange.ColumnCPU, exchange.ColumnMemory, exchange.ColumnDisk, exchange.ColumnMeasured,
	exchange.ColumnRequests, exchange.ColumnErrors,
	exchange.Column2xx, exchange.Column3xx, exchange.Column4xx, exchange.Column5xx,
	exchange.ColumnInFlight, exchange.ColumnReady, exchange.ColumnWanted,
	exchange.ColumnReceived, exchange.ColumnSent, exchange.ColumnNetworkErrors,
	exchange.ColumnCPUPressure, exchange.ColumnMemoryPressure, exchange.ColumnIOPressure,
	exchange.ColumnQueued,
	traffic.ColumnForwarded, traffic.ColumnServing, traffic.ColumnUp,
	traffic.ColumnCPUCores, traffic.ColumnMemoryBytes, traffic.ColumnOwnMetric,
}

// Indexes into columns.
const (
	cpu = iota
	memory
	disk
	measured
	requests
	errored
	answers2xx
	answers3xx
	answers4xx
	answers5xx
	inFlight
	ready
	wanted
	received
	sent
	networkErrors
	cpuPressure
	memoryPressure
	ioPressure
	queued
	forwarded
	serving
	up
	cpuCores
	memoryBytes
	ownMetric
)

// row holds one subject's measurements in an interval: means and a latency
// histogram.
type row struct {
	// at is the start of the interval in Unix seconds.
	at      int64
	sum     [len(columns)]float64
	weight  [len(columns)]uint32
	buckets []uint64
	fine    accesslog.Fine
}

func (r *row) set(column int, value float64) {
	if value >= 0 && !math.IsInf(value, 0) {
		r.sum[column] = value
		r.weight[column] = 1
	}
}

func (r *row) mean(column int) float64 {
	if r.weight[column] == 0 {
		return math.NaN()
	}
	return r.sum[column] / float64(r.weight[column])
}

// add merges in a row with a shorter or equal interval.
func (r *row) add(o *row) {
	for n := range columns {
		if o.weight[n] > 0 {
			r.sum[n] += o.mean(n)
			r.weight[n]++
		}
	}
	r.buckets = addBuckets(r.buckets, o.buckets)
	r.fine.Absorb(o.fine)
}

func (r *row) clone() row {
	c := *r
	c.buckets = slices.Clone(r.buckets)
	c.fine = slices.Clone(r.fine)
	return c
}

// addBuckets adds counts to sums, which the caller must own.
func addBuckets(sums, counts []uint64) []uint64 {
	for len(sums) < len(counts) {
		sums = append(sums, 0)
	}
	for n, k := range counts {
		sums[n] += k
	}
	return sums
}

// encode appends the row to a record whose previous row started at before.
// Values are stored as float32, and a zero takes one bit.
func (r *row) encode(data []byte, before int64) []byte {
	data = binary.AppendVarint(data, r.at-before)
	var known, some uint64
	for n := range columns {
		if r.weight[n] == 0 {
			continue
		}
		known |= 1 << n
		if r.sum[n] != 0 {
			some |= 1 << n
		}
	}
	data = binary.AppendUvarint(data, known)
	data = binary.AppendUvarint(data, some)
	for n := range columns {
		if some&(1<<n) != 0 {
			data = binary.LittleEndian.AppendUint32(data, math.Float32bits(float32(r.mean(n))))
		}
	}
	return r.encodeBuckets(data)
}

// encodeBuckets appends the histogram: the number of entries, and for each entry its
// bucket, relative to the previous entry's, and a value. The last entry of a bucket holds
// the bucket's count. Entries before it hold its parts, as count*accesslog.Parts + part.
// A version that does not know parts overwrites each with the next entry, so it still
// reads the count.
func (r *row) encodeBuckets(data []byte) []byte {
	var entries []byte
	filled := 0
	last := 0
	entry := func(bucket int, value uint64) {
		entries = binary.AppendUvarint(binary.AppendUvarint(entries, uint64(bucket-last)), value)
		filled = filled + 1
		last = bucket
	}
	for n, k := range r.buckets {
		if k == 0 {
			continue
		}
		for part, count := range r.fine.Of(n) {
			entry(n, count*accesslog.Parts+uint64(part))
		}
		entry(n, k)
	}
	return append(binary.AppendUvarint(data, uint64(filled)), entries...)
}

var errRow = errors.New("a row cannot be read; another version may have written it")

// bucketLimit is an upper bound on the number of buckets.
const bucketLimit = 1024

// decode reads the next row of a record. It skips columns added by later
// versions.
func (r *row) decode(data []byte, before int64) (rest []byte, err error) {
	uvarint := func() (v uint64) {
		var n int
		if v, n = binary.Uvarint(data); n <= 0 {
			err = errRow
			return 0
		}
		data = data[n:]
		return v
	}
	since, n := binary.Varint(data)
	if n <= 0 {
		return nil, errRow
	}
	data = data[n:]
	*r = row{at: before + since, buckets: r.buckets[:0], fine: r.fine[:0]}
	known := uvarint()
	some := uvarint()
	for n := range 64 {
		if known&(1<<n) == 0 {
			continue
		}
		var value float64
		if some&(1<<n) != 0 {
			if len(data) < 4 {
				return nil, errRow
			}
			value = float64(math.Float32frombits(binary.LittleEndian.Uint32(data)))
			data = data[4:]
		}
		if n < len(columns) {
			r.sum[n] = value
			r.weight[n] = 1
		}
	}
	at := uint64(0)
	for range uvarint() {
		at += uvarint()
		k := uvarint()
		if err != nil || at >= bucketLimit {
			return nil, errRow
		}
		for uint64(len(r.buckets)) <= at {
			r.buckets = append(r.buckets, 0)
		}
		// If the bucket already has a value, that value was a part.
		part := r.buckets[at]
		r.fine.Add(int(at), int(part%accesslog.Parts), part/accesslog.Parts)
		r.buckets[at] = k
	}
	return data, err
}

// rows calls f for each row of a record.
func rows(data []byte, f func(*row)) error {
	var r row
	var before int64
	var err error
	for len(data) > 0 {
		if data, err = r.decode(data, before); err != nil {
			return err
		}
		before = r.at
		f(&r)
	}
	return nil
}
