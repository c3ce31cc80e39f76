package api

// Gap is a range of requested events that are no longer retained.
type Gap struct {
	First uint64 `json:"first"`
	Last  uint64 `json:"last"`
}
