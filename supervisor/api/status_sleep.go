package api

import "time"

// Sleep is the status of a service that scales to zero.
type Sleep struct {
	Asleep bool `json:"asleep"`
	// Since and Why describe the last time that the service fell asleep or woke.
	Since time.Time `json:"since,omitzero"`
	Why   string    `json:"why,omitempty"`
	// Failed reports whether the last start has failed.
	Failed bool `json:"failed,omitempty"`
	// IdleSeconds is the idle time after which the service sleeps.
	IdleSeconds float64 `json:"idle_seconds"`
	// KeptAwakeBy names what currently prevents sleep, other than load.
	KeptAwakeBy string `json:"kept_awake_by,omitempty"`
}
