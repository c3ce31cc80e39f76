package redact

import (
	"maps"
	"slices"
	"strings"
)

// Credentials returns the passwords, keys and tokens in a variable. Unlike OfVariables, it ignores values that
// only look random, such as a commit hash, so it suits decisions that reject something.
func Credentials(name, value string) []string {
	k := newCollector()
	k.passwords(value)
	// The passwords identify a connection string better than its name does.
	if len(k.values) == 0 && namesSecret(name) && !strings.HasPrefix(value, "/") {
		k.add(value)
	}
	return slices.Sorted(maps.Keys(k.values))
}
