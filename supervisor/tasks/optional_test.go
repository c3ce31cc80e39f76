package tasks

import "github.com/supervisord/supervisord/supervisor/engine"

// The runner finds these interfaces with type assertions, which would fail silently.
var (
	_ storage       = engine.Data{}
	_ scratchLogger = (*engine.Engine)(nil)
)
