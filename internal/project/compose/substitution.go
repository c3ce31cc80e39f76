package compose

import (
	"maps"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/consts"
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

// Unset describes the variables that a project uses and that have no value, not even an empty one.
type Unset struct {
	// Names is sorted. It includes the variables for which the file has a default.
	Names []string
	// Emptied lists the uses without a default.
	Emptied []Emptied
}

// Emptied is a use of a variable that yields an empty string.
type Emptied struct {
	Variable string
	// Service and Key name the entry of a service's environment that has the use. They are empty for any other place.
	Service, Key string
}

// noteEmptied records that the value at p, which is written as raw, uses a variable that is not set.
func (u *usage) noteEmptied(p place, raw, variable string) {
	use := Emptied{Variable: variable}
	if len(p) == 4 && p[0] == "services" && p[2] == "environment" {
		use.Service, use.Key = p[1], p[3]
		if isItem := strings.HasPrefix(use.Key, "["); isItem {
			use.Key, _, _ = strings.Cut(raw, "=")
		}
	}
	u.emptied = append(u.emptied, use)
}

func (u *usage) unsetVariables() Unset {
	names := slices.Concat(slices.Collect(maps.Keys(u.unset)), u.omitted, []string{consts.ComposeProfiles})
	slices.Sort(names)
	// An env file may look up a variable before .env sets it.
	return Unset{Emptied: u.emptied, Names: slices.DeleteFunc(slices.Compact(names), func(name string) bool {
		_, inProcess := u.process[name]
		_, inFile := u.dotEnv[name]
		return inProcess || inFile
	})}
}
