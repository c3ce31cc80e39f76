package api

import (
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

// Projects is the response to GET /v1/projects. The main project is first if it has a revision,
// and the side projects follow by name.
type Projects struct {
	// At is the daemon's time of the response.
	At       time.Time `json:"at"`
	Projects []Project `json:"projects"`
}

// ProjectState is the overall state of a project.
type ProjectState string

// States of a project.
const (
	ProjectHealthy ProjectState = "healthy"
	// ProjectUpdating means that a release is in progress or instances are starting.
	ProjectUpdating ProjectState = "updating"
	// ProjectDegraded means that a service is down, has failed or has another problem.
	ProjectDegraded ProjectState = "degraded"
	// ProjectAsleep means that no service runs until a request wakes the project.
	ProjectAsleep   ProjectState = "asleep"
	ProjectStopped  ProjectState = "stopped"
	ProjectRemoving ProjectState = "removing"
	// ProjectRemoved means that only the project's volumes or backups remain.
	ProjectRemoved ProjectState = "removed"
)

// Project is the status of a project.
type Project struct {
	Name  string       `json:"name"`
	Main  bool         `json:"main,omitempty"`
	State ProjectState `json:"state"`
	// Revision is the active revision. Release is the status of its release, and Deployed is its time.
	Revision uint64             `json:"revision"`
	Release  state.ReleaseState `json:"release,omitempty"`
	Deployed time.Time          `json:"deployed,omitzero"`
	// Created is omitted for the main project.
	Created  time.Time `json:"created,omitzero"`
	Services int       `json:"services"`
	// Serving and Desired count the instances of the long-running services.
	Serving   int      `json:"serving"`
	Desired   int      `json:"desired"`
	Hostnames []string `json:"hostnames,omitempty"`
	// Listen and ListenTLS are the nginx addresses that all projects share.
	Listen    []string `json:"listen,omitempty"`
	ListenTLS []string `json:"listen_tls,omitempty"`
	// Problems counts the warnings and errors.
	Problems int `json:"problems"`
	// ExpireSeconds is a preview's lifetime after each deploy, and Expires is the end of that lifetime.
	ExpireSeconds float64   `json:"expire_seconds,omitempty"`
	Expires       time.Time `json:"expires,omitzero"`
	// IdleSeconds is the time without requests after which the project sleeps.
	IdleSeconds float64 `json:"idle_seconds,omitempty"`
	// WaitingFor lists the hosts that have yet to confirm the project's removal.
	WaitingFor []string `json:"waiting_for,omitempty"`
}

// RemoveProject is the body of POST /v1/projects/{project}/remove.
type RemoveProject struct {
	// Volumes also deletes the project's data. A preview's data is always deleted.
	Volumes bool   `json:"volumes,omitempty"`
	By      string `json:"by,omitempty"`
}

// ProjectKind is the response to GET /v1/projects/{project}/kind.
type ProjectKind struct {
	// Preview is set if the project is a preview, or if a declaration covers its name.
	Preview bool `json:"preview"`
	// Domain and Allow are from x-supervisor.previews. Domain is empty if no declaration covers the name.
	Domain string   `json:"domain,omitempty"`
	Allow  []string `json:"allow,omitempty"`
}
