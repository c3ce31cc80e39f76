package api

import (
	"context"
	"net/url"
	"time"
)

// Standby is the status of a service that sets x-database.standby.
type Standby struct {
	Service string `json:"service"`
	// Primary is the host of the primary, and Host is the host of the standby, if any.
	Primary string `json:"primary"`
	Host    string `json:"host,omitempty"`
	// State is "missing", "building", "disconnected", "asynchronous", "synchronous" or
	// "promoting". Only a synchronous standby takes over automatically.
	State string `json:"state"`
	// Lag is the standby's approximate replay delay in whole seconds. It is omitted unless the
	// standby is connected.
	Lag *float64 `json:"lag_seconds,omitempty"`
	// Error is the last reason why the standby is not ready.
	Error string `json:"error,omitempty"`
	// Switch is the current or last change of the primary.
	Switch *PrimarySwitch `json:"switch,omitempty"`
}

// PrimarySwitch is a switch or a failover.
type PrimarySwitch struct {
	// ID increases with each change.
	ID   uint64 `json:"id"`
	From string `json:"from"`
	To   string `json:"to"`
	By   string `json:"by"`
	// Ended is omitted while the change is in progress. Error is set if it was abandoned.
	Ended time.Time `json:"ended,omitzero"`
	Error string    `json:"error,omitempty"`
	// Seconds is the time from stopping the old primary, or giving it up, until the promotion.
	Seconds float64 `json:"seconds,omitzero"`
}

// SwitchOrder is the body of POST /v1/services/{name}/switch.
type SwitchOrder struct {
	// Force promotes a standby that may lack acknowledged commits if the primary is down.
	Force bool `json:"force,omitempty"`
	// Cancel instead gives up a failed promotion, and returns to the old primary's data.
	Cancel bool   `json:"cancel,omitempty"`
	By     string `json:"by,omitempty"`
}

// Switch starts making a service's standby its primary.
func (d Data) Switch(ctx context.Context, service string, o SwitchOrder) (Standby, error) {
	return d.Client.postInTurn[Standby](ctx, "v1/services/"+url.PathEscape(service)+"/switch", o)
}

// Databases is the response to GET /v1/databases.
type Databases struct {
	At time.Time `json:"at"`
	// Databases lists the databases of the cluster's services and the external
	// databases that are backed up, sorted by name.
	Databases []Database `json:"databases"`
	// Continuous lists the continuous backups, sorted by service.
	Continuous []ContinuousBackup `json:"continuous,omitempty"`
	// Standbys lists the services that set x-database.standby, sorted by name.
	Standbys []Standby `json:"standbys,omitempty"`
}
