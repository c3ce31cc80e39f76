package api

import (
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

// Canary is the response to GET /v1/canary. It describes the current canary,
// which runs alongside the active revision, or the most recent one.
type Canary struct {
	ID uint64 `json:"id"`
	// Base is the revision that the canary runs alongside. Share is the
	// fraction of requests that it gets.
	Base  uint64    `json:"base"`
	Share float64   `json:"share"`
	By    string    `json:"by"`
	Began time.Time `json:"began"`
	// Change describes what differs. Services lists the services with canary
	// instances, and Held those that are not replaced until it is promoted.
	Change   string   `json:"change"`
	Services []string `json:"services"`
	Held     []string `json:"held,omitempty"`
	// State is "serving", "promoted", "aborted" or "failed". Why is the reason.
	State state.CanaryState `json:"state"`
	Why   string            `json:"why,omitempty"`
	Ended time.Time         `json:"ended,omitzero"`
	// Ready is the number of canary instances that are serving.
	Ready     int        `json:"ready"`
	Instances []Instance `json:"instances"`
	// Verdicts holds the leader's continuously updated evaluation of each
	// service.
	Verdicts map[string]Verdict `json:"verdicts"`
	// Judged is set if every service has had enough requests for a verdict.
	Judged bool `json:"judged"`
}

// EndCanary is the body of POST /v1/canary/promote and /v1/canary/abort.
type EndCanary struct {
	By string `json:"by,omitempty"`
	// Force promotes a canary that has not had enough requests for a verdict.
	Force bool `json:"force,omitempty"`
	// Canary, if not 0, is the ID that the active canary must have.
	Canary uint64 `json:"canary,omitempty"`
}
