package build

import (
	"fmt"
	"strings"
	"time"

	"google.golang.org/protobuf/encoding/protowire"
)

// trace formats BuildKit's progress like docker build --progress=plain. The
// messages are moby.buildkit.v1.StatusResponse.
type trace struct {
	onProgress func(string)
	// steps is keyed by digest. Steps are numbered in the order they start.
	steps map[string]*step
}

type step struct {
	number int
	over   bool
}

// vertex is a build step as reported by BuildKit.
type vertex struct {
	digest, name       string
	cached             bool
	started, completed time.Time
	err                string
}

func newTrace(onProgress func(string)) *trace {
	if onProgress == nil {
		onProgress = func(string) {}
	}
	return &trace{onProgress: onProgress, steps: map[string]*step{}}
}

// read prints the updates in a message. It ignores malformed messages, because
// the build does not depend on them.
func (t *trace) read(message []byte) {
	_ = fields(message, func(field protowire.Number, data []byte, _ uint64) {
		switch field {
		case 1:
			t.vertex(readVertex(data))
		case 2:
			t.transfer(data)
		case 3:
			t.log(data)
		}
	})
}

func readVertex(data []byte) (v vertex) {
	_ = fields(data, func(field protowire.Number, data []byte, n uint64) {
		switch field {
		case 1:
			v.digest = string(data)
		case 3:
			v.name = string(data)
		case 4:
			v.cached = n != 0
		case 5:
			v.started = readTime(data)
		case 6:
			v.completed = readTime(data)
		case 7:
			v.err = string(data)
		}
	})
	return v
}

func readTime(data []byte) time.Time {
	var seconds, nanos uint64
	_ = fields(data, func(field protowire.Number, _ []byte, n uint64) {
		switch field {
		case 1:
			seconds = n
		case 2:
			nanos = n
		}
	})
	return time.Unix(int64(seconds), int64(nanos))
}

func (t *trace) vertex(v vertex) {
	if v.started.IsZero() {
		return
	}
	s, known := t.steps[v.digest]
	if !known {
		s = &step{number: len(t.steps) + 1}
		t.steps[v.digest] = s
		t.onProgress(fmt.Sprintf("#%d %s", s.number, v.name))
	}
	if s.over || v.completed.IsZero() {
		return
	}
	s.over = true
	switch {
	case v.err != "":
		t.onProgress(fmt.Sprintf("#%d failed: %s", s.number, v.err))
	case v.cached:
		t.onProgress(fmt.Sprintf("#%d cached", s.number))
	default:
		t.onProgress(fmt.Sprintf("#%d done in %.1fs", s.number, v.completed.Sub(v.started).Seconds()))
	}
}

// transfer reports a completed download of a base image layer.
func (t *trace) transfer(data []byte) {
	var id, digest string
	var total uint64
	var completed bool
	_ = fields(data, func(field protowire.Number, data []byte, n uint64) {
		switch field {
		case 1:
			id = string(data)
		case 2:
			digest = string(data)
		case 5:
			total = n
		case 8:
			completed = true
		}
	})
	if s := t.steps[digest]; s != nil && completed && total > 0 {
		t.onProgress(fmt.Sprintf("#%d %s: %.1f MB", s.number, id, float64(total)/1e6))
	}
}

func (t *trace) log(data []byte) {
	var digest, text string
	_ = fields(data, func(field protowire.Number, data []byte, _ uint64) {
		switch field {
		case 1:
			digest = string(data)
		case 4:
			text = string(data)
		}
	})
	s := t.steps[digest]
	if s == nil {
		return
	}
	for line := range strings.SplitSeq(strings.TrimRight(text, "\r\n"), "\n") {
		t.onProgress(fmt.Sprintf("#%d %s", s.number, line))
	}
}

// fields calls see for each field of a message. Strings and nested messages are
// passed in data, and numbers in n.
func fields(message []byte, see func(field protowire.Number, data []byte, n uint64)) error {
	for len(message) > 0 {
		field, kind, length := protowire.ConsumeTag(message)
		if length < 0 {
			return protowire.ParseError(length)
		}
		message = message[length:]
		var data []byte
		var n uint64
		switch kind {
		case protowire.BytesType:
			data, length = protowire.ConsumeBytes(message)
		case protowire.VarintType:
			n, length = protowire.ConsumeVarint(message)
		default:
			length = protowire.ConsumeFieldValue(field, kind, message)
		}
		if length < 0 {
			return protowire.ParseError(length)
		}
		message = message[length:]
		see(field, data, n)
	}
	return nil
}
