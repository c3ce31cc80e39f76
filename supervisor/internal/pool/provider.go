// Package pool creates and deletes the machines that the planner has decided on.
package pool

import "context"

// Provider manages the machines of one cluster. Every call can be repeated.
type Provider interface {
	// Create orders a machine that runs userData on its first boot. If Create fails, the machine may
	// still exist.
	Create(ctx context.Context, name string, userData []byte) error
	// Delete deletes a machine. It succeeds if the machine does not exist.
	Delete(ctx context.Context, name string) error
	// List returns the names of all of the cluster's machines. It may include other names.
	List(ctx context.Context) ([]string, error)
}
