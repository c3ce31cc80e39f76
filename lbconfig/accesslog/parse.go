package accesslog

import (
	"bytes"
	"hash/fnv"
	"iter"
	"math"
	"net/netip"
	"strconv"
	"time"
)

// Attempt is one request to one instance. A client request may consist of
// several, because nginx tries another instance if one does not respond.
type Attempt struct {
	// Address is the instance's "IP:port".
	Address string
	// Status is the response status: 502 or 504 if the instance did not
	// respond, and 0 if the client gave up first.
	Status int
	// Took is the time from connecting to the last byte of the response.
	Took time.Duration
	// Client is a hash of the client's address; see ClientOf.
	Client uint32
}

// Error reports whether the attempt failed on the instance's side.
func (a Attempt) Error() bool { return a.Status >= 500 }

// Unanswered reports whether nginx, or a proxy in the instance, got no response
// from the application.
func (a Attempt) Unanswered() bool { return a.Status == 502 || a.Status == 504 }

// ClientOf hashes a client address. It returns 0 for an invalid address. An
// IPv6 /64 network counts as one client, since a single client usually controls
// that many addresses.
func ClientOf(address []byte) uint32 {
	a, err := netip.ParseAddr(string(address))
	if err != nil {
		return 0
	}
	if a = a.Unmap(); a.Is6() {
		p, err := a.Prefix(64)
		if err != nil {
			return 0
		}
		a = p.Addr()
	}
	h := fnv.New32a()
	_, _ = h.Write(a.AsSlice()) // cannot fail
	return max(1, h.Sum32()&^flagged)
}

// Keys of lbconfig's log format. Values are escaped, so a quotation mark within
// a value cannot be mistaken for its end.
var (
	keyClient   = []byte(`,"remote_addr":"`)
	keyUpstream = []byte(`,"upstream":"`)
	keyStatus   = []byte(`,"upstream_status":"`)
	keyTook     = []byte(`,"upstream_response_time":"`)
)

// Parse yields the attempts in a log line, in order. It yields none if nginx
// responded itself or the line has another format.
//
// During a rollout, nginx retries a 404 for an asset on other instances. Those extra
// attempts would inflate request rates and dilute error rates, so a 404 is omitted,
// except for the first one of a request that ended with 404.
func Parse(line []byte) iter.Seq[Attempt] {
	return func(yield func(Attempt) bool) {
		address, rest, ok := value(line, keyUpstream)
		if !ok || len(address) == 0 {
			return
		}
		status, rest, ok := value(rest, keyStatus)
		if !ok {
			return
		}
		took, _, ok := value(rest, keyTook)
		if !ok {
			return
		}
		from, _, _ := value(line, keyClient)
		client := ClientOf(from)
		missing := bytes.HasSuffix(status, []byte("404"))
		for len(address) > 0 {
			var at, code, seconds []byte
			at, address = next(address)
			code, status = next(status)
			seconds, took = next(took)
			if len(at) == 0 || bytes.HasPrefix(at, []byte("unix:")) {
				continue // the site was asleep, or this is the daemon's file server
			}
			a, ok := attempt(at, code, seconds)
			a.Client = client
			if a.Status == 404 {
				ok = missing
				missing = false
			}
			if ok && !yield(a) {
				return
			}
		}
	}
}

// value returns the text after key up to the next quotation mark, and the rest
// of the line.
func value(line, key []byte) (text, rest []byte, ok bool) {
	begin := bytes.Index(line, key)
	if begin < 0 {
		return nil, nil, false
	}
	line = line[begin+len(key):]
	end := bytes.IndexByte(line, '"')
	if end < 0 {
		return nil, nil, false
	}
	return line[:end], line[end:], true
}

// next splits off the first entry of a list. nginx separates attempts with ",
// ", or with " : " after an internal redirect.
func next(list []byte) (first, rest []byte) {
	for n := range list {
		switch {
		case bytes.HasPrefix(list[n:], []byte(", ")):
			return list[:n], list[n+2:]
		case bytes.HasPrefix(list[n:], []byte(" : ")):
			return list[:n], list[n+3:]
		}
	}
	return list, nil
}

// longest is the maximum number of seconds that a Duration can hold.
const longest = float64(math.MaxInt64 / int64(time.Second))

// attempt parses one entry from each list. The status is "-" if the client gave
// up before the response, which is not the instance's fault.
func attempt(at, code, seconds []byte) (Attempt, bool) {
	status, err := strconv.Atoi(string(code))
	if err != nil && string(code) != "-" {
		return Attempt{}, false
	}
	a := Attempt{Address: string(at), Status: status}
	if s, err := strconv.ParseFloat(string(seconds), 64); err == nil && s >= 0 && s < longest {
		a.Took = time.Duration(s * float64(time.Second))
	}
	return a, true
}
