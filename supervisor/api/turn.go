package api

import (
	"cmp"
	"context"
	"net/http"
	"time"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/state"
)

const (
	// waitHeader is "false" if the caller repeats a request that must wait for another operation.
	waitHeader = "Supervisord-Wait"
	// turnLimit is how long a request waits for its turn, and turnInterval is the pause between attempts.
	turnLimit    = time.Hour
	turnInterval = time.Second
)

// WithoutWaiting returns a client whose backups, restores, moves and switches do not wait for other
// operations. They fail with an *Error that has WaitsFor instead.
func (c *Client) WithoutWaiting() *Client {
	copied := *c
	copied.wait = "false"
	return &copied
}

// postInTurn sends a request that may have to wait for another operation.
func postInTurn[T TaskAnswer | Standby](ctx context.Context, c *Client, path string, body any) (T, error) {
	if c.wait == "false" {
		return send[T](ctx, c, http.MethodPost, path, body)
	}
	ctx, cancel := context.WithTimeout(ctx, turnLimit+responseHeaderTimeout)
	defer cancel()
	copied := *c
	copied.wait = "true"
	return postWithoutTimeout[T](ctx, &copied, path, body)
}

// beginInTurn starts a task once no other kind of operation blocks it. A migration may outlast any client's
// timeout, so the task waits for that instead of the request.
func (s *server) beginInTurn(r *http.Request, o TaskOrder) (state.Task, error) {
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
		case <-time.After(turnInterval):
		}
	}
}

func turnLimitOf(r *http.Request) time.Duration {
	if r.Header.Get(waitHeader) == "false" {
		return 0
	}
	return turnLimit
}
