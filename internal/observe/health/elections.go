package health

import (
	"slices"
	"time"
)

const (
	// electionWindow is the window over which elections are counted, and
	// tooManyElections is the count that is too high. Deploys and upgrades of all
	// hosts cause fewer.
	electionWindow   = 10 * time.Minute
	tooManyElections = 10
)

// elections counts recent leader elections. Each election starts a new term.
type elections struct{ seen []termAt }

type termAt struct {
	at   time.Time
	term uint64
}

// note records the current term and returns the number of recent elections.
func (e *elections) note(now time.Time, term uint64) (lately uint64) {
	e.seen = slices.DeleteFunc(e.seen, func(t termAt) bool { return now.Sub(t.at) > electionWindow })
	e.seen = append(e.seen, termAt{now, term})
	return term - min(term, e.seen[0].term)
}
