package api

import (
	"context"
	"net/url"
	"time"

	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/state"
)

// Deployed is the response to POST /v1/deploy and POST /v1/rollback. It is sent
// before the rollout starts.
type Deployed struct {
	Release Release `json:"release"`
	// Unchanged reports that the requested configuration is already active.
	Unchanged bool `json:"unchanged,omitempty"`
	// Repeated reports that Release is the requested rollback, which an earlier request has started.
	Repeated bool `json:"repeated,omitempty"`
	// Warnings point out where the compose file may not behave as its author
	// expects.
	Warnings []string `json:"warnings,omitempty"`
	// Canary is the canary that was started, if one was requested. In that
	// case, Release is the active release.
	Canary *Canary `json:"canary,omitempty"`
	// Rescaled lists the services whose scaling settings changed. If enough
	// history is recorded, an event reports what the new settings would have
	// changed over the last 24 hours.
	Rescaled []string `json:"rescaled,omitempty"`
	// Variables and Files name the project's variables and files that differ from the
	// previous revision.
	Variables []string `json:"variables,omitempty"`
	Files     []string `json:"files,omitempty"`
	// LastEvent is the sequence number of the last event before the release
	// started. Later events belong to this release.
	LastEvent uint64 `json:"last_event"`
}

// Releases is the response to GET /v1/revisions, sorted newest first.
type Releases struct {
	Releases []Release `json:"releases"`
}

// Release describes one revision of the compose file and the outcome of its
// deployment.
type Release struct {
	Revision uint64    `json:"revision"`
	At       time.Time `json:"at"`
	By       string    `json:"by"`
	Change   string    `json:"change"`
	// Summary names the images and settings that differ from the previous revision. It is
	// omitted if that revision is no longer retained.
	Summary string `json:"summary,omitempty"`
	// State is "rolling", "healthy", "failed", "paused" or "superseded". Why is
	// the reason for a failure or pause.
	State state.ReleaseState `json:"state"`
	Why   string             `json:"why,omitempty"`
	Ended time.Time          `json:"ended,omitzero"`
	// InForce reports whether this is the active revision. For a rollback, Back
	// is the revision that it restores.
	InForce bool   `json:"in_force"`
	Back    uint64 `json:"back,omitempty"`
	// Stays maps each service that a rollback has left as it was to the reason.
	Stays map[string]string `json:"stays,omitempty"`
	// Images maps service name to image.
	Images map[string]string `json:"images"`
	// Services lists the services that the release adds, removes, changes or runs again.
	// It is set only for the active revision.
	Services []string `json:"services,omitzero"`
	// Progress lists the stage of each service that the release is updating. It is set only
	// while the release is open.
	Progress []ReleaseProgress `json:"progress,omitempty"`
	// Rollback is the last rollback with data that was requested while this revision was active.
	Rollback *PreparedRollback `json:"rollback,omitempty"`
	// Text is the compose file. It is set only in the response to GET
	// /v1/revisions/{n}.
	Text string `json:"text,omitempty"`
	// Data is what a rollback with data to this revision restores. Like Text, it is set only
	// in the response for one revision.
	Data *ReleaseData `json:"data,omitempty"`
}

// ReleaseData holds the backups that were taken when a revision was replaced.
type ReleaseData struct {
	// Backups are in the order in which to restore them.
	Backups []Backup `json:"backups,omitempty"`
	// Obstacle is the reason if the revision's data cannot be restored.
	Obstacle string `json:"obstacle,omitempty"`
}

// Pulls is the response to GET /v1/pulls. It lists the image pulls that are in
// progress or have just finished.
type Pulls struct {
	Pulls []ImagePull `json:"pulls"`
	// Waiting describes each deploy of the project that is waiting for its turn, in order. It starts with
	// the operations that hold up the first deploy's backups.
	Waiting []string `json:"waiting,omitempty"`
}

// ReleaseProgress is the status of one service in an open release.
type ReleaseProgress struct {
	Service string `json:"service"`
	// Stage is "backups", "jobs", "dependencies", "replacement", "monitoring" or "verdict". It
	// is omitted until all hosts run a version that records it.
	Stage state.Stage `json:"stage,omitempty"`
	// Since is when the service's update last advanced.
	Since time.Time `json:"since,omitzero"`
	// Waiting is what the service is waiting for, if anything.
	Waiting string `json:"waiting,omitempty"`
}

// Shortfall is the reason why a service does not do what its definition asks for.
type Shortfall = plan.Shortfall

// Readiness is the response to GET /v1/readiness and GET /v1/readiness/pages.
type Readiness struct {
	// Shortfalls is sorted by service. A service that is stopped or asleep has none.
	Shortfalls []Shortfall `json:"shortfalls"`
}

// Readiness returns the services that lack instances, or whose job has not completed. waited is how long the
// caller has been waiting for them.
func (c *Client) Readiness(ctx context.Context, waited time.Duration) (Readiness, error) {
	return c.get[Readiness](ctx, "v1/readiness", url.Values{"waited": {waited.String()}})
}

// BrokenPages is like Readiness for the sites whose front page fails. It blocks until they have responded.
func (c *Client) BrokenPages(ctx context.Context, waited time.Duration) (Readiness, error) {
	waiting, end := withoutResponseTimeout(c)
	defer end()
	return waiting.get[Readiness](ctx, "v1/readiness/pages", url.Values{"waited": {waited.String()}})
}
