// Package mutantswitch selects a mutant at run time. It exists only in the build overlay.
package mutantswitch

import (
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
)

var (
	// MUTANT lists the positions of the active mutants.
	active = strings.Fields(os.Getenv("MUTANT"))
	// MUTANT_RECORD is a file that gets the position of each mutant that would have changed a result.
	record   = os.Getenv("MUTANT_RECORD")
	infected [4096]atomic.Bool
)

// Bool returns the value of the expression that mutant n replaces.
func Bool(n int, original, replacement func() bool) bool {
	if slices.Contains(active, strconv.Itoa(n)) {
		return replacement()
	}
	value := original()
	if record != "" && !infected[n].Load() && differs(value, replacement) && !infected[n].Swap(true) {
		f, err := os.OpenFile(record, os.O_WRONLY|os.O_APPEND, 0)
		if err == nil {
			_, err = fmt.Fprintln(f, n)
			f.Close()
		}
		if err != nil {
			panic(err)
		}
	}
	return value
}

// differs reports whether the replacement has another value, or panics.
func differs(value bool, replacement func() bool) (different bool) {
	defer func() { different = recover() != nil || different }()
	return replacement() != value
}
