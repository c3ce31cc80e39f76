package compose

import (
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/supervisord/supervisord/internal/base/text"
)

// This file bounds the time and memory that reading a project can take. Each
// limit is checked before the memory is allocated. docs/deploy/compose.md lists them.

// MaxFileSize is the maximum size in bytes of a compose file, and of each file
// that is read with it, such as an env file.
const MaxFileSize = 1 << 20

const (
	// maxExpanded limits the bytes of a project after all of its files,
	// variables, aliases and extends are expanded.
	maxExpanded = 8 << 20
	// valueCost is what each value counts toward maxExpanded in addition to its
	// text.
	valueCost = 32
	// maxPorts limits the ports of a project after ranges are expanded.
	maxPorts = 1 << 16
	// maxIncludes limits the included files. Merging each one takes time in
	// proportion to the entire project.
	maxIncludes = 200
)

var errTooLarge = errors.New("the file exceeds the size limit of 1 MiB")

// Read returns the text of the compose file called name from r. If the text
// exceeds MaxFileSize, Read stops and returns an *Error.
func Read(name string, r io.Reader) ([]byte, error) {
	data, err := readLimited(r)
	if errors.Is(err, errTooLarge) {
		return nil, tooLarge(name)
	}
	return text.Decode(data), err
}

// ReadFile is like Read for a file on disk.
func ReadFile(name string) ([]byte, error) {
	f, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return Read(name, f)
}

func readLimited(r io.Reader) ([]byte, error) {
	data, err := io.ReadAll(io.LimitReader(r, MaxFileSize+1))
	if len(data) > MaxFileSize {
		return nil, errTooLarge
	}
	return data, err
}

func tooLarge(name string) *Error {
	return &Error{File: name, Line: 1, Col: 1, Problem: errTooLarge.Error(), Want: "a smaller file, with long values in mounted files"}
}

// budget counts what a project has used of its limits.
type budget struct {
	bytes, ports, includes int
	// exceeded is set once a limit is exceeded. Reading then stops, and later
	// problems are not reported.
	exceeded bool
}

// spend counts n bytes toward maxExpanded and reports whether they fit. The
// first excess is reported at p.
func (r *report) spend(p place, at spot, n int) bool {
	if r.used.bytes += n; r.used.bytes > maxExpanded {
		r.exceed(p, at, "variables, aliases, extends and other files expand the project beyond the limit of 8 MiB",
			"fewer repetitions, with long values in mounted files")
	}
	return !r.used.exceeded
}

func (r *report) exceed(p place, at spot, problem, want string) {
	if !r.used.exceeded {
		file, line := at.in(r)
		r.errs = append(r.errs, &Error{File: file, Line: line, Col: at.col, Key: clean(p.String()), Problem: problem, Want: want})
		r.used.exceeded = true
	}
}

// weight returns what a copy of v counts toward maxExpanded.
func (v *value) weight() int {
	n := valueCost + len(v.text)
	for name, field := range v.fields {
		n += len(name) + field.weight()
	}
	for _, item := range v.items {
		n += item.weight()
	}
	return n
}

// rescans returns the bytes that interpolating text reads again. After each
// ${NAME:-default}, docker compose's library copies and scans the rest of the
// line.
func rescans(text string) int {
	n := 0
	for line := range strings.Lines(text) {
		for {
			_, rest, found := strings.Cut(line, "${")
			if !found {
				break
			}
			if line = rest; !strings.HasPrefix(strings.TrimLeftFunc(rest, inVariableName), "}") {
				n += len(rest)
			}
		}
	}
	return n
}

func inVariableName(c rune) bool {
	return c == '_' || ('0' <= c && c <= '9') || ('a' <= c && c <= 'z') || ('A' <= c && c <= 'Z')
}

// spendPorts counts the ports of an item of a ports list.
func (r *report) spendPorts(p place, v *value) bool {
	if r.used.ports += portsIn(v); r.used.ports > maxPorts {
		r.exceed(p, v.pos(), fmt.Sprintf("the project exceeds the limit of %d ports", maxPorts), "smaller ranges, or network_mode: host")
	}
	return !r.used.exceeded
}

// spendInclude counts an included file.
func (r *report) spendInclude(p place, v *value) bool {
	if r.used.includes++; r.used.includes > maxIncludes {
		r.exceed(p, v.pos(), fmt.Sprintf("the project exceeds the limit of %d included files", maxIncludes), "")
	}
	return !r.used.exceeded
}

// portsIn returns the number of container ports in an item of a ports list.
func portsIn(v *value) int {
	var first, last uint16
	if _, err := fmt.Sscanf(v.text[strings.LastIndex(v.text, ":")+1:], "%d-%d", &first, &last); err != nil || last < first {
		return 1
	}
	return int(last-first) + 1
}

// spendReferences counts what services copy by naming it: variables without a
// value, and the contents of secrets and configs. It counts the ports again,
// because extends copies ranges.
func (r *report) spendReferences(env variables) bool {
	all := r.root.get("services")
	if all == nil {
		return !r.used.exceeded
	}
	r.used.ports = 0
	for _, name := range all.names {
		p := place{"services", name}
		s := all.get(name)
		n := inherited(s.get("environment"), env) + inherited(s.get("build").get("args"), env)
		for _, kind := range []string{"secrets", "configs"} {
			for _, ref := range s.get(kind).list() {
				if source := ref.get("source"); source != nil {
					ref = source
				}
				n += contentSize(r.root.get(kind).get(ref.text), env)
			}
		}
		r.spend(p, s.keyPos(), n)
		for _, item := range s.get("ports").list() {
			r.spendPorts(p.child("ports"), item)
		}
	}
	return !r.used.exceeded
}

// inherited returns the size of the values that a list or mapping of variables
// takes from env.
func inherited(v *value, env variables) int {
	n := 0
	for _, item := range v.list() {
		n += len(env[item.text])
	}
	if v != nil {
		for name, field := range v.fields {
			if field.kind == nullKind {
				n += len(env[name])
			}
		}
	}
	return n
}

// contentSize returns the size of a secret or config that is stored in the spec.
func contentSize(object *value, env variables) int {
	if v := object.get("content"); v != nil {
		return len(v.text)
	}
	if v := object.get("environment"); v != nil {
		return max(len(v.given), len(env[v.text]))
	}
	return 0
}
