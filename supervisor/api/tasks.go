package api

import "github.com/supervisord/supervisord/internal/state"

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
