package databases

import (
	"context"
	"time"

	"github.com/supervisord/supervisord/backup/dump"
	"github.com/supervisord/supervisord/internal/excerpt"
	"github.com/supervisord/supervisord/supervisor/exchange"
)

const (
	// lossInterval is the shortest time between checks of what a switch would lose.
	lossInterval = time.Minute
	// maxLosses is the maximum number of losses listed of each kind.
	maxLosses = 20
)

// losses caches the last check of what a switch would lose.
type losses struct {
	found []exchange.SwitchLoss
	// failure is the error of the last check, or "".
	failure string
	due     time.Time
}

// check updates l if a check is due.
func (l *losses) check(ctx context.Context, m *dump.Monitor) {
	began := time.Now()
	if began.Before(l.due) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, sampleTimeout)
	defer cancel()
	found, err := m.SwitchLosses(ctx)
	*l = losses{due: time.Now().Add(max(lossInterval, pausePerCost*time.Since(began)))}
	if err != nil {
		l.failure = excerpt.Line(err.Error())
	}
	counts := map[string]int{}
	for _, loss := range found {
		if counts[loss.Kind]++; counts[loss.Kind] <= maxLosses {
			l.found = append(l.found, exchange.SwitchLoss(loss))
		}
	}
}
