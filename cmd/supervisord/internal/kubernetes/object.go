package kubernetes

import (
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Object is a mapping that retains the order of its keys.
type Object []field

// field is an entry of an Object. Its value is a string, a number, a bool, an
// Object or a slice of those.
type field struct {
	key   string
	value any
}

// always wraps a value that obj must not omit.
type always struct{ value any }

// obj returns an Object of alternating keys and values. It omits zero values and
// empty lists and Objects.
func obj(pairs ...any) Object {
	var o Object
	for pair := range slices.Chunk(pairs, 2) {
		key := fmt.Sprint(pair[0])
		value := pair[1]
		if a, ok := value.(always); ok {
			o = append(o, field{key, a.value})
		} else if v := reflect.ValueOf(value); !v.IsZero() && (v.Kind() != reflect.Slice || v.Len() > 0) {
			o = append(o, field{key, value})
		}
	}
	return o
}

// sorted returns a map as an Object with sorted keys.
func sorted(m map[string]string) Object {
	var o Object
	for _, key := range slices.Sorted(maps.Keys(m)) {
		o = append(o, field{key, m[key]})
	}
	return o
}

// when returns value if condition is set, and the zero value otherwise.
func when[T any](condition bool, value T) (zero T) {
	if condition {
		return value
	}
	return zero
}

// seconds returns a duration in seconds, rounded up.
func seconds(d time.Duration) int { return int((max(0, d) + time.Second - 1) / time.Second) }

// MarshalJSON encodes the fields in order.
func (o Object) MarshalJSON() ([]byte, error) {
	out := []byte("{")
	for n, f := range o {
		key, err := json.Marshal(f.key)
		if err != nil {
			return nil, err
		}
		value, err := json.Marshal(f.value)
		if err != nil {
			return nil, fmt.Errorf("encode %s: %w", f.key, err)
		}
		out = fmt.Appendf(out, "%s%s:%s", when(n > 0, ","), key, value)
	}
	return append(out, '}'), nil
}

// YAML returns the objects as a stream of YAML documents, preceded by the notes
// as comments.
func (e Export) YAML() string {
	var b strings.Builder
	for _, n := range e.Notes {
		fmt.Fprintf(&b, "# %s\n", strings.Join(strings.Fields(n.Key+": "+n.Text), " "))
	}
	for _, o := range e.Objects {
		b.WriteString("---\n")
		o.write(&b, "", "")
	}
	return b.String()
}

// write writes the fields with an indent. first is the indent of the first line.
func (o Object) write(b *strings.Builder, first, indent string) {
	for _, f := range o {
		b.WriteString(first + scalar(f.key) + ":")
		first = indent
		switch v := f.value.(type) {
		case Object:
			b.WriteString(when(len(v) == 0, " {}") + "\n")
			v.write(b, indent+"  ", indent+"  ")
		case []Object:
			b.WriteString("\n")
			for _, item := range v {
				item.write(b, indent+"  - ", indent+"    ")
			}
		case []string:
			b.WriteString("\n")
			for _, item := range v {
				b.WriteString(indent + "  - " + scalar(item) + "\n")
			}
		case string:
			b.WriteString(" " + scalar(v) + "\n")
		default:
			// Numbers, bools and lists of numbers.
			b.WriteString(" " + strings.ReplaceAll(fmt.Sprint(v), " ", ", ") + "\n")
		}
	}
}

var (
	plainForm = regexp.MustCompile(`^[A-Za-z/]([A-Za-z0-9_./:@=-]*[A-Za-z0-9_./=-])?$`)
	// keywordForm matches the words that YAML 1.1 does not read as strings.
	keywordForm = regexp.MustCompile(`^(?i:y|n|yes|no|on|off|true|false|null)$`)
)

// scalar returns a string as a YAML scalar. YAML has all of Go's escapes.
func scalar(s string) string {
	if plainForm.MatchString(s) && !keywordForm.MatchString(s) {
		return s
	}
	return strconv.Quote(s)
}
