package compose

import (
	"slices"
	"strings"

	"github.com/mattn/go-shellwords"
)

// Substitution is a value in a compose file that contains the values of
// variables, which may be secret.
type Substitution struct {
	// Key is the key of a service that contains the value, such as "command", or
	// the top-level key if the value is not part of a service.
	Key string
	// Raw is the value as written, and Text is the value after interpolation.
	Raw, Text string
	// Words holds the arguments if the value is an entire command line.
	Words []string
	// Variables maps the name of each non-empty variable used to its value.
	Variables map[string]string
}

// substituted records that the value at p was interpolated.
func (r *report) substituted(p place, v *value, variables map[string]string) {
	if len(variables) == 0 {
		return
	}
	// Above a service's values, an index is a position in a list of merged mappings.
	for k := 0; k < min(len(p), 3); {
		if strings.HasPrefix(p[k], "[") {
			p = slices.Concat(p[:k], p[k+1:])
		} else {
			k++
		}
	}
	if len(p) == 0 {
		return
	}
	s := Substitution{Key: p[0], Raw: v.raw, Text: v.text, Variables: variables}
	if s.Key == "services" && len(p) > 2 {
		s.Key = p[2]
	}
	if len(p) == 3 && (s.Key == "command" || s.Key == "entrypoint") {
		// The loader reports a command line that cannot be split.
		s.Words, _ = shellwords.Parse(s.Text)
	}
	r.substitutions = append(r.substitutions, s)
}
