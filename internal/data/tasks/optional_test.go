package tasks

import "github.com/supervisord/supervisord/internal/host/docker"

// The runner finds these interfaces with type assertions, which would fail silently.
var (
	_ storage       = docker.Data{}
	_ scratchLogger = (*docker.Engine)(nil)
)
