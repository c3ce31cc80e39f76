package apitest

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"time"

	"github.com/supervisord/supervisord/internal/decide/rehearsal"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/supervisor/api"
)

// migrations implements api.MigrationBackend. The tag of an image selects the outcome: locks,
// rejected or crashes. Any other tag passes.
type migrations struct{}

// RehearseMigrations implements api.MigrationBackend.
func (migrations) RehearseMigrations(
	_ context.Context, _ state.DeployTarget, d api.Deploy, private bool, send func(api.MigrationUpdate),
) (api.MigrationReport, error) {
	var tag string
	for _, image := range d.Images {
		_, tag, _ = strings.Cut(image, ":")
	}
	if tag == "rejected" {
		return api.MigrationReport{}, &api.Error{Status: http.StatusConflict, Message: "db has no dump to rehearse on"}
	}
	send(api.MigrationUpdate{Phase: "restore", Service: "db", Host: "alpha", Fraction: 0.5})
	if !private {
		send(api.MigrationUpdate{Phase: rehearsal.PhaseMigrate, Service: "migrate", Host: "alpha", Output: "Applying notes.0002"})
	}
	job := api.MigrationJob{Service: "migrate", Result: rehearsal.Passed, Seconds: 4.2, Growth: 30 << 20}
	switch tag {
	case "crashes":
		return api.MigrationReport{}, errors.New("the temporary database stopped")
	case "locks":
		job.Result, job.Exceeded = rehearsal.Failed, []rehearsal.Excess{{Key: "max_lock", Limit: 1}}
		job.Tables = []rehearsal.Table{{Database: "app", Name: "notes", ReadSeconds: 3.9, WriteSeconds: 3.9, Rewritten: true}}
		job.Removed = []rehearsal.Removal{{Database: "app", Table: "notes", Column: "text", Renamed: true}}
	}
	return api.MigrationReport{Result: job.Result, Databases: []api.MigrationDatabase{{
		Service: "db", Result: job.Result, Host: "alpha", Backup: "db-1",
		BackupAt: time.Date(2026, 3, 1, 3, 0, 0, 0, time.UTC), Image: "postgres:18",
		BackupVersion: "15.8", Version: "18.1", Restored: true, RestoreSeconds: 12, Size: 1 << 30, Jobs: []api.MigrationJob{job},
	}}}, nil
}
