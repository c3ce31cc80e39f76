// Package tasks runs the one-off tasks that the state assigns to a host:
// backups, restore tests, restores and the removal of old backups. Orders
// handles operators' requests for them.
//
// Package plan, not this package, decides when a task is due. After a restart, the
// daemon cleans up an interrupted task and starts it again. Tasks that create or
// replace storage leave notes on disk for that.
package tasks
