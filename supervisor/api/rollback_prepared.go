package api

// PreparedRollback is a rollback with data that loads its copies before it changes the revision.
type PreparedRollback struct {
	// ID is never reused. To is the revision to roll back to.
	ID uint64 `json:"id"`
	To uint64 `json:"to"`
	// Progress lists what each copy is waiting for. It is set only during the loads.
	Progress []ReleaseProgress `json:"progress,omitempty"`
	// Result is the revision that the rollback has created after the loads.
	Result uint64 `json:"result,omitempty"`
	// Error is the reason if the rollback has failed without changing any data.
	Error string `json:"error,omitempty"`
}
