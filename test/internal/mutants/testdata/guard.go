package mutantswitch

import (
	"fmt"
	"os"
	"strconv"
	"sync/atomic"
)

var (
	// MUTANT_GUARD is the number of the active generated mutant. The numbers start at 1.
	activeGuard, _ = strconv.Atoi(os.Getenv("MUTANT_GUARD"))
	infectedGuards [1 << 16]atomic.Bool
)

// Guard returns the value of a condition that has the mutants first to last. A condition that is
// not pure is evaluated only once, so all of its mutants are recorded.
func Guard(first, last int, pure bool, condition func(mutant int) bool) bool {
	value := condition(activeGuard)
	if record == "" {
		return value
	}
	for n := first; n <= last; n++ {
		if infectedGuards[n].Load() || (pure && !differs(value, func() bool { return condition(n) })) {
			continue
		}
		infectedGuards[n].Store(true)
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
