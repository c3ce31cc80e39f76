package api

import (
	"context"
	"net/http"
	"net/url"
)

// Backups returns the backups of a service, or of all services if service is
// empty.
func (c *Client) Backups(ctx context.Context, service string) (Backups, error) {
	q := url.Values{}
	if service != "" {
		q.Set("service", service)
	}
	return c.get[Backups](ctx, "v1/backups", q)
}

// BackUp starts a backup.
func (c *Client) BackUp(ctx context.Context, b BackupNow) (TaskAnswer, error) {
	return c.postInTurn[TaskAnswer](ctx, "v1/backups", b)
}

// VerifyBackup starts a restore test of a backup.
func (c *Client) VerifyBackup(ctx context.Context, id string, u BackupUse) (TaskAnswer, error) {
	return c.postInTurn[TaskAnswer](ctx, "v1/backups/"+url.PathEscape(id)+"/verify", u)
}

// RestoreBackup starts restoring a backup.
func (c *Client) RestoreBackup(ctx context.Context, id string, u BackupUse) (TaskAnswer, error) {
	return c.postInTurn[TaskAnswer](ctx, "v1/backups/"+url.PathEscape(id)+"/restore", u)
}

// AcknowledgeDrop accepts the drop in rows or size of a backup, so that pruning resumes.
func (c *Client) AcknowledgeDrop(ctx context.Context, id string, a BackupAcknowledgment) (BackupStatus, error) {
	return c.send[BackupStatus](ctx, http.MethodPost, "v1/backups/"+url.PathEscape(id)+"/acknowledge", a)
}

// PruneBackups ends the waits of a service's expired backups. It returns before they are removed.
func (c *Client) PruneBackups(ctx context.Context, p BackupPrune) (BackupStatus, error) {
	return c.send[BackupStatus](ctx, http.MethodPost, "v1/backups/prune", p)
}

// Task returns a task's status, or ErrNotFound if the task is unknown or no
// longer retained.
func (c *Client) Task(ctx context.Context, id string) (TaskAnswer, error) {
	return c.get[TaskAnswer](ctx, "v1/tasks/"+url.PathEscape(id), nil)
}

// Data provides the client calls for stateful services.
type Data struct{ Client *Client }

// Move starts copying a service's data to another host.
func (d Data) Move(ctx context.Context, service string, r Relocation) (TaskAnswer, error) {
	return d.Client.postInTurn[TaskAnswer](ctx, "v1/services/"+url.PathEscape(service)+"/move", r)
}

// Recover starts restoring a service's data from a backup after its host is
// lost.
func (d Data) Recover(ctx context.Context, service string, r Relocation) (TaskAnswer, error) {
	return d.Client.postInTurn[TaskAnswer](ctx, "v1/services/"+url.PathEscape(service)+"/recover", r)
}

// Databases returns the current load of the databases.
func (d Data) Databases(ctx context.Context) (Databases, error) {
	return d.Client.get[Databases](ctx, "v1/databases", nil)
}
