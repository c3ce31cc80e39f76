package api

import (
	"context"
	"net/http"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/state"
)

// TaskAnswer is the response to GET /v1/tasks/{id} and to the calls that start
// a task.
type TaskAnswer struct {
	// Ended is set once the task has finished, and Result then holds its
	// outcome.
	Ended    bool              `json:"ended"`
	Task     state.Task        `json:"task"`
	Result   *state.TaskResult `json:"result,omitempty"`
	Progress *TaskProgress     `json:"progress,omitempty"`
	// Record is the backup that the task created.
	Record *Backup `json:"record,omitempty"`
	// Restored lists the services whose data a successful restore has replaced. The restore
	// is complete for their clients only once they are ready again.
	Restored []string `json:"restored,omitempty"`
	// Repeated is set if a request has started nothing, because Task is the same restore. That task is running
	// or has just finished.
	Repeated bool `json:"repeated,omitempty"`
}

// Relocation is the body of POST /v1/services/{name}/move and recover.
type Relocation struct {
	// Host is the host that receives the service's data. Backup is the backup
	// to recover from.
	Host   string `json:"host"`
	Backup string `json:"backup,omitempty"`
	By     string `json:"by,omitempty"`
	// Empty makes a recovery start the service without data. With neither Empty nor
	// Backup, a recovery uses the newest backup that restores.
	Empty bool `json:"empty,omitempty"`
	// Trust lets a recovery use backups whose checksums the cluster has not recorded.
	Trust bool `json:"trust,omitempty"`
	// Join lets a move switch to the destination's copy of shared storage. The service's own
	// copy is stored alongside it.
	Join bool `json:"join,omitempty"`
}

// Cancel is the body of POST /v1/cancel.
type Cancel struct {
	// Service is the service whose data would be replaced or moved. It may be empty if there is only one choice.
	Service string `json:"service,omitempty"`
	By      string `json:"by,omitempty"`
}

// Canceled is the response to POST /v1/cancel.
type Canceled struct {
	// Task is the restore, recovery or move that was canceled. It is omitted for a rollback that had none to end.
	Task *state.Task `json:"task,omitempty"`
	// Rollback is the revision that a canceled rollback with data would have restored.
	Rollback uint64 `json:"rollback,omitempty"`
	// Paused is set if that rollback had already activated its revision, which cannot be undone automatically.
	Paused bool `json:"paused,omitempty"`
}

// Cancel cancels a restore, a move or a rollback with data that has not committed.
func (d Data) Cancel(ctx context.Context, k Cancel) (Canceled, error) {
	return d.Client.send[Canceled](ctx, http.MethodPost, "v1/cancel", k)
}

// WithoutWaiting returns a client whose backups, restores, moves and switches do not wait for other
// operations. They fail with an *Error that has WaitsFor instead.
func (c *Client) WithoutWaiting() *Client {
	copied := *c
	copied.wait = "false"
	return &copied
}

// postInTurn sends a request that may have to wait for another operation.
func (c *Client) postInTurn[T TaskAnswer | Standby](ctx context.Context, path string, body any) (T, error) {
	if c.wait == "false" {
		return c.send[T](ctx, http.MethodPost, path, body)
	}
	ctx, cancel := context.WithTimeout(ctx, exchange.TurnLimit+responseHeaderTimeout)
	defer cancel()
	copied := *c
	copied.wait = "true"
	return copied.postWithoutTimeout[T](ctx, path, body)
}
