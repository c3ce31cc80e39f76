package peer

import (
	"encoding/binary"
	"errors"

	"github.com/supervisord/supervisord/lbconfig/accesslog"
)

// Each nginx reports on every instance that it has sent a request to, so the
// traffic is by far the largest part of the reports. It is packed into unsigned
// varints: the number of entries, and for each entry the instance ID and the
// counts, both preceded by their size in bytes. A reader ignores values at the
// end of the counts that it does not know, and takes missing values as zero, so
// new values must be appended.

func packTraffic(traffic map[string]accesslog.Counts) []byte {
	out := binary.AppendUvarint(nil, uint64(len(traffic)))
	var entry []byte
	for id, c := range traffic {
		entry = entry[:0]
		for _, n := range [...]uint64{c.Requests, c.Errors, c.Unanswered, c.Classes[0], c.Classes[1], c.Classes[2], c.Classes[3]} {
			entry = binary.AppendUvarint(entry, n)
		}
		entry = packList(packList(packList(entry, c.Clients), c.Buckets), c.Abandoned)
		entry = packList(entry, c.Fine)
		out = append(binary.AppendUvarint(out, uint64(len(id))), id...)
		out = append(binary.AppendUvarint(out, uint64(len(entry))), entry...)
	}
	return out
}

func packList[T uint32 | uint64](out []byte, list []T) []byte {
	out = binary.AppendUvarint(out, uint64(len(list)))
	for _, n := range list {
		out = binary.AppendUvarint(out, uint64(n))
	}
	return out
}

// unpackTraffic decodes the output of packTraffic. The IDs and lists of the
// result share a few large allocations.
func unpackTraffic(data []byte) (map[string]accesslog.Counts, error) {
	all := unpacker{rest: string(data)}
	entries := all.length()
	// The smallest useful entry has about this many bytes.
	const entrySize = 16
	traffic := make(map[string]accesslog.Counts, min(entries, len(data)/entrySize))
	var clients []uint32
	var buckets []uint64
	for range entries {
		id := all.text()
		all.bad = all.bad || all.rest == ""
		u := unpacker{rest: all.text()}
		c := accesslog.Counts{Requests: u.number(), Errors: u.number(), Unanswered: u.number()}
		for class := range c.Classes {
			c.Classes[class] = u.number()
		}
		c.Clients = u.unpackList(&clients)
		c.Buckets = u.unpackList(&buckets)
		c.Abandoned = u.unpackList(&buckets)
		c.Fine = u.unpackList(&buckets)
		if all.bad = all.bad || u.bad; all.bad {
			break
		}
		traffic[id] = c
	}
	if all.bad {
		return nil, errors.New("the traffic in the report is malformed")
	}
	return traffic, nil
}

// unpackList reads a list into memory that it takes from free.
func (u *unpacker) unpackList[T uint32 | uint64](free *[]T) []T {
	n := u.length()
	if n == 0 {
		return nil
	}
	if len(*free) < n {
		*free = make([]T, max(n, 512))
	}
	list := (*free)[:n:n]
	*free = (*free)[n:]
	for i := range list {
		list[i] = T(u.number())
	}
	return list
}

// unpacker reads packed values. bad is set if the input is malformed.
type unpacker struct {
	rest string
	bad  bool
}

// number returns the next number, or 0 at the end of the input.
func (u *unpacker) number() uint64 {
	if u.rest == "" {
		return 0
	}
	n := uint64(u.rest[0])
	size := 1
	if n >= 0x80 {
		if n, size = binary.Uvarint([]byte(u.rest[:min(len(u.rest), binary.MaxVarintLen64)])); size <= 0 {
			u.rest = ""
			u.bad = true
			return 0
		}
	}
	u.rest = u.rest[size:]
	return n
}

// length returns the next number, which counts items of at least one byte.
func (u *unpacker) length() int {
	n := u.number()
	if n > uint64(len(u.rest)) {
		u.rest = ""
		u.bad = true
		return 0
	}
	return int(n)
}

func (u *unpacker) text() (s string) {
	n := u.length()
	s = u.rest[:n]
	u.rest = u.rest[n:]
	return s
}
