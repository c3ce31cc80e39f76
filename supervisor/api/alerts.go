package api

import (
	"context"
	"net/http"
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

// Alerts is the response to GET /v1/alerts: the raised alerts and their
// receivers.
type Alerts struct {
	At time.Time `json:"at"`
	// Alerts lists the problems that have lasted long enough to be raised.
	// Status also includes newer problems.
	Alerts []Alert `json:"alerts"`
	// Silences lists the active silences.
	Silences []state.Silence `json:"silences"`
	// Receivers lists the receivers in the compose file. Only the leader has
	// their delivery status.
	Receivers []Receiver `json:"receivers"`
}

// Alert is a problem that has been raised.
type Alert struct {
	state.Alert
	// Silenced is the end of the silence that covers the alert. It is omitted
	// if there is none.
	Silenced time.Time `json:"silenced_until,omitzero"`
}

// Silence is the body of POST /v1/silences.
type Silence struct {
	// Subject is a problem's subject, such as "service web" or just "web", or a
	// kind of problem, such as "host_disk".
	Subject string `json:"subject"`
	// Seconds is the duration of the silence. 0 ends it.
	Seconds float64 `json:"seconds"`
	By      string  `json:"by"`
}

// NotifyTest is the body of POST /v1/notify/test.
type NotifyTest struct {
	// Receiver is the receiver to test, or empty for all.
	Receiver string `json:"receiver,omitempty"`
}

// NotifyResults is the response to POST /v1/notify/test.
type NotifyResults struct {
	// Host is the host that sent the tests.
	Host    string         `json:"host"`
	Results []NotifyResult `json:"results"`
}

// NotifyResult is the result of a test notification to one receiver.
type NotifyResult struct {
	Receiver string `json:"receiver"`
	// Error is empty on success.
	Error string `json:"error,omitempty"`
}

// GetAlerts returns the raised alerts.
func GetAlerts(ctx context.Context, c *Client) (Alerts, error) {
	return c.get[Alerts](ctx, "v1/alerts", nil)
}

// SilenceAlerts suppresses notifications about a subject for a while.
func SilenceAlerts(ctx context.Context, c *Client, s Silence) (Alerts, error) {
	return c.send[Alerts](ctx, http.MethodPost, "v1/silences", s)
}

// TestNotifications sends a test notification to a receiver, or to all if
// receiver is empty.
func TestNotifications(ctx context.Context, c *Client, receiver string) (NotifyResults, error) {
	return c.postWithoutTimeout[NotifyResults](ctx, "v1/notify/test", NotifyTest{receiver})
}
