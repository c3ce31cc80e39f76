package api

import "time"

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
