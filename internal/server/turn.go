package server

import (
	"cmp"
	"net/http"
	"time"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/supervisor/api"
)

// beginInTurn starts a task once no other kind of operation blocks it. A migration may outlast any client's
// timeout, so the task waits for that instead of the request.
func (s *server) beginInTurn(r *http.Request, o api.TaskOrder) (state.Task, error) {
	o.AfterMigration = turnLimitOf(r) > 0
	hasTask := func() bool {
		c := s.current(r)
		source, _ := c.FindBackup(o.Backup)
		running, exists := c.Tasks.Get(cmp.Or(source.Service, o.Service))
		return exists && !running.IsScheduledRestoreTest()
	}
	var t state.Task
	err := inTurn(r, hasTask, func() (err error) {
		t, err = s.backend.BeginTask(r.Context(), o)
		return err
	})
	return t, err
}

// inTurn repeats start while another operation blocks it. It does not wait if isDuplicate reports an
// operation of the same kind, so that a repeated request is not carried out twice.
func inTurn(r *http.Request, isDuplicate func() bool, start func() error) error {
	deadline := time.Now().Add(turnLimitOf(r))
	for {
		err := start()
		if !exchange.IsBusy(err) || isDuplicate() || !time.Now().Before(deadline) {
			return err
		}
		select {
		case <-r.Context().Done():
			return err
		case <-time.After(exchange.TurnInterval):
		}
	}
}

func turnLimitOf(r *http.Request) time.Duration {
	if r.Header.Get(exchange.WaitHeader) == "false" {
		return 0
	}
	return exchange.TurnLimit
}
