package compose

import (
	"maps"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/consts"
)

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
