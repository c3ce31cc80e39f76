package traffic

// History columns in absolute units. Each host records the total of its own instances,
// so the sum over all hosts is the service's total.
const (
	ColumnCPUCores    = "cpu_cores"
	ColumnMemoryBytes = "memory_bytes"
	ColumnOwnMetric   = "own_metric"
)
