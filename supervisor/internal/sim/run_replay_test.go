package sim

import "testing"

// inParallel lets a test run alongside the others. Call it instead of t.Parallel.
func inParallel(t *testing.T) { t.Parallel() }
