package exchange

import "time"

// StoredBackups is the response to GET /v1/backups/stored?location=LOCATION.
type StoredBackups struct {
	// Services is sorted by cluster and service.
	Services []StoredService `json:"services"`
}

// StoredService describes the backups that a target holds of one service of one cluster.
type StoredService struct {
	Cluster string `json:"cluster"`
	Service string `json:"service"`
	// Location is TARGET/CLUSTER/SERVICE.
	Location string `json:"location"`
	// Backups lists the IDs of the backups, newest first. Engine, Newest and Size describe the first.
	Backups []string  `json:"backups,omitempty"`
	Engine  string    `json:"engine,omitempty"`
	Newest  time.Time `json:"newest,omitzero"`
	Size    int64     `json:"size,omitempty"`
	// Problems names the newer backups whose manifests are unusable, and the signs of a wrong clock.
	Problems []string `json:"problems,omitempty"`
	// ContinuousUntil is the time of the last transaction in the continuous backup.
	// ArchiveProblem is the reason that the continuous backup cannot be restored to its end.
	ContinuousUntil time.Time `json:"continuous_until,omitzero"`
	ArchiveProblem  string    `json:"archive_problem,omitempty"`
}

// Found reports whether the service has a backup or a continuous backup.
func (s StoredService) Found() bool { return len(s.Backups) > 0 || !s.ContinuousUntil.IsZero() }
