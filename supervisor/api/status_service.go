package api

import "time"

// ServiceState is the overall state of a service.
type ServiceState string

// States of a long-running service.
const (
	// ServiceHealthy means that all desired instances serve and nothing is wrong.
	ServiceHealthy ServiceState = "healthy"
	// ServiceDegraded means that the service serves but has a problem.
	ServiceDegraded ServiceState = "degraded"
	// ServiceDown means that no instance serves.
	ServiceDown ServiceState = "down"
	// ServiceStarting means that the first instances are starting and none has failed.
	ServiceStarting ServiceState = "starting"
	// ServiceUpdating means that the service serves while instances are added or replaced.
	ServiceUpdating ServiceState = "updating"
	// ServiceStopped means that no instance is desired.
	ServiceStopped ServiceState = "stopped"
	// ServiceAsleep means that the service was scaled to zero, and starts on demand.
	ServiceAsleep ServiceState = "asleep"
)

// States of a job.
const (
	// ServiceScheduled means that a scheduled job has not run yet.
	ServiceScheduled ServiceState = "scheduled"
	// ServicePending means that a job is due but has not started.
	ServicePending   ServiceState = "pending"
	ServiceRunning   ServiceState = "running"
	ServiceCompleted ServiceState = "completed"
	ServiceFailed    ServiceState = "failed"
)

// Traffic is what a service's clients got from all hosts in the last seconds, including
// the responses that nginx produced itself.
type Traffic struct {
	// Requests and Errors are per second. An error is a status of 500 or higher.
	Requests float64 `json:"requests"`
	Errors   float64 `json:"errors"`
	// LatencyP95 is in seconds. It is omitted if no instance responded.
	LatencyP95 float64 `json:"latency_p95,omitzero"`
}

// Schedule is the schedule of a job.
type Schedule struct {
	Cron     string    `json:"cron"`
	Timezone string    `json:"timezone,omitempty"`
	Next     time.Time `json:"next,omitzero"`
}

// JobRun is the latest run of a job.
type JobRun struct {
	// State is "running", "completed" or "failed".
	State ServiceState `json:"state"`
	// Started is when the run became due.
	Started time.Time `json:"started"`
	Ended   time.Time `json:"ended,omitzero"`
	// Reason is why the last attempt failed.
	Reason string `json:"reason,omitempty"`
}

// HostUsage is a host's utilization, as fractions from 0 to 1.
type HostUsage struct {
	CPU    float64 `json:"cpu"`
	Memory float64 `json:"memory"`
	Disk   float64 `json:"disk"`
}

// MissingCertificate is a hostname with TLS that browsers reject, because it has no valid certificate.
type MissingCertificate struct {
	Hostname string `json:"hostname"`
	// Reason explains why there is no certificate. Hint is the next step, and is omitted while Pending is set.
	Reason string `json:"reason"`
	Hint   string `json:"hint,omitempty"`
	// Pending reports whether an order is in progress or about to start. Otherwise no certificate arrives soon.
	Pending bool `json:"pending,omitzero"`
	// ServesHTTP reports whether the hostname serves HTTP meanwhile, as it did before it got TLS.
	ServesHTTP bool `json:"serves_http,omitzero"`
}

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
