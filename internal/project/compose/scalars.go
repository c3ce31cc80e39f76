package compose

import (
	"fmt"
	"math"
	"net"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/compose-spec/compose-go/v2/types"
	"github.com/docker/go-units"
)

// anything accepts any value and leaves validation to docker compose.
func anything(*report, place, *value) {}

// str accepts a non-empty string. A string that is empty only after
// interpolation is treated as unset.
func str(r *report, p place, v *value) {
	if !anyStr(r, p, v) {
		return
	}
	if v.raw == "" {
		r.at(p, v, v.written()+" is empty", "a string")
	}
}

// anyStr accepts any string, including the empty string.
func anyStr(r *report, p place, v *value) bool {
	if !is(r, p, v, scalarKind) {
		return false
	}
	if v.tag != "!!str" && v.tag != "!!timestamp" {
		r.at(p, v, v.written()+" is not a string", "a quoted string")
		return false
	}
	if strings.ContainsRune(v.text, 0) {
		r.at(p, v, "contains a NUL byte", "a string")
		return false
	}
	return true
}

func anyText(r *report, p place, v *value) { anyStr(r, p, v) }

// scalarText accepts strings, numbers and booleans as text.
func scalarText(r *report, p place, v *value) { is(r, p, v, scalarKind) }

func boolean(r *report, p place, v *value) { readBool(r, p, v) }

func readBool(r *report, p place, v *value) bool {
	if v.kind == scalarKind {
		switch strings.ToLower(v.text) {
		case "true", "yes", "on", "y":
			return true
		case "false", "no", "off", "n":
			return false
		}
	}
	r.wrongKind(p, v, "true or false")
	return false
}

func integer(least, most int64) shape {
	return func(r *report, p place, v *value) { readInt(r, p, v, least, most) }
}

// readInt reads an integer in a range. It returns 0 after reporting a problem.
func readInt(r *report, p place, v *value, least, most int64) int64 {
	want := fmt.Sprintf("an integer from %d to %d", least, most)
	if most == math.MaxInt64 {
		want = fmt.Sprintf("an integer of at least %d", least)
	}
	if !isScalar(r, p, v, want) {
		return 0
	}
	n, err := strconv.ParseInt(v.text, 10, 64)
	if err != nil || n < least || n > most {
		r.at(p, v, v.written(), want)
		return 0
	}
	return n
}

func isScalar(r *report, p place, v *value, want string) bool {
	if v.kind != scalarKind {
		r.wrongKind(p, v, want)
		return false
	}
	return true
}

// wantDuration describes a valid duration in error messages.
const wantDuration = "a duration such as 500ms, 30s or 1m30s"

func duration(r *report, p place, v *value) {
	if !isScalar(r, p, v, wantDuration) {
		return
	}
	var d types.Duration
	if err := d.DecodeMapstructure(v.text); err != nil || d < 0 || v.text == "" || v.tag == "!!int" {
		r.at(p, v, v.written(), wantDuration)
	}
}

// readDuration reads a duration in one of supervisord's own keys.
func readDuration(r *report, p place, v *value) time.Duration {
	if !isScalar(r, p, v, wantDuration) {
		return 0
	}
	d, err := parseDuration(v.text)
	if err != nil || d < 0 {
		r.at(p, v, v.written(), wantDuration)
		return 0
	}
	return d
}

// size returns the shape of a memory size that is either 0 or at least least
// bytes.
func size(least int64) shape {
	return func(r *report, p place, v *value) {
		const want = "a size such as 512M or 2G"
		if !isScalar(r, p, v, want) {
			return
		}
		n, err := units.RAMInBytes(v.text)
		switch {
		case err != nil || (v.tag != "!!str" && v.tag != "!!int"):
			r.at(p, v, v.written(), want)
		case n != 0 && n < least:
			r.at(p, v, v.written(), "at least "+units.BytesSize(float64(least)))
		}
	}
}

// readSize reads a size in bytes. It returns 0 after reporting a problem.
func readSize(r *report, p place, v *value) int64 {
	const want = "a size such as 10m"
	if !isScalar(r, p, v, want) {
		return 0
	}
	n, err := units.RAMInBytes(v.text)
	if err != nil || n <= 0 {
		r.at(p, v, v.written(), want)
		return 0
	}
	return n
}

func cores(r *report, p place, v *value) {
	const want = `a number of cores such as "0.5" or "2.0"`
	if !isScalar(r, p, v, want) {
		return
	}
	f, err := strconv.ParseFloat(v.text, 64)
	if err != nil || !(f == 0 || (f >= 0.01 && f <= 4096)) {
		r.at(p, v, v.written(), want)
	}
}

var percentPattern = regexp.MustCompile(`^[0-9]{1,3}(\.[0-9]{1,4})?%$`)

// readPercent reads a percentage as a fraction: 70% is 0.7.
func readPercent(r *report, p place, v *value) float64 {
	const want = "a percentage such as 70%"
	if !isScalar(r, p, v, want) {
		return 0
	}
	f, err := strconv.ParseFloat(strings.TrimSuffix(compact(v.text), "%"), 64)
	if !percentPattern.MatchString(compact(v.text)) || err != nil || f <= 0 {
		r.at(p, v, v.written(), want)
		return 0
	}
	return f / 100
}

// alternatives lists words as "a, b or c".
func alternatives(words []string) string {
	last := len(words) - 1
	if last < 1 {
		return strings.Join(words, "")
	}
	return strings.Join(words[:last], ", ") + " or " + words[last]
}

// oneOf returns a shape that accepts only the given words.
func oneOf(words ...string) shape {
	return func(r *report, p place, v *value) {
		want := alternatives(words)
		if !isScalar(r, p, v, want) {
			return
		}
		if slices.Contains(words, v.text) {
			return
		}
		r.at(p, v, v.written(), want)
	}
}

func address(r *report, p place, v *value) {
	if !isScalar(r, p, v, "an IP address") {
		return
	}
	if net.ParseIP(v.text) == nil {
		r.at(p, v, v.written(), "an IP address")
	}
}

// target accepts an absolute path in the container.
func target(r *report, p place, v *value) {
	if !isScalar(r, p, v, "an absolute path") {
		return
	}
	if !strings.HasPrefix(v.text, "/") {
		r.at(p, v, v.written(), "an absolute path")
	}
}

// file accepts a path on the host.
func file(r *report, p place, v *value) {
	str(r, p, v)
	expandHome(r, p, v)
}

// homeDir is the daemon's home directory. It is a constant so that all hosts
// and the validate command agree, although a user running docker compose has a
// different one.
const homeDir = "/root"

// expandHome expands a leading "~" in a path.
func expandHome(r *report, p place, v *value) {
	rest, found := strings.CutPrefix(v.text, "~")
	switch {
	case !found:
	case rest != "" && rest[0] != '/' && rest[0] != ':':
		r.at(p, v, v.written()+": other users' home directories are not supported", "an absolute path, or one relative to this file")
	default:
		v.text = homeDir + rest
		r.warn(p, `"~" is `+homeDir+": write the path in full if you mean another home directory")
	}
}
