// Package pool creates and deletes the machines that the planner has decided on.
//
// These rules keep the number of machines within max, and leak none:
//
//   - An order is committed before Create is called, and each name is ordered once.
//   - Nothing is ordered before a list has succeeded. Listed machines without a record count toward max.
//   - Delete is called only in the deleting phase, which is final, so a deposed leader's call is harmless.
//   - Delete is called once a list has shown the machine, or else after lateCreate. A machine that is
//     listed late is therefore both deleted and counted in the bill.
//   - A record is dropped only after Delete has succeeded and a later list lacks the machine.
//   - A machine that appears even later is an orphan, and is deleted after two lists have shown it.
//   - A state that was copied to other hardware calls nothing until an operator reconciles it.
package pool

import (
	"context"
	"errors"

	"github.com/supervisord/supervisord/internal/state"
)

// Errors that a Provider may wrap.
var (
	// ErrUnusable means that Create has left a machine that is billed, but can never join.
	ErrUnusable = errors.New("the machine was created, but is unusable")
	// ErrUnauthorized means that the provider has rejected the credentials.
	ErrUnauthorized = errors.New("the provider rejects the token")
)

// Provider manages the machines of one cluster. Every call can be repeated.
type Provider interface {
	// Create orders a machine that runs userData on its first boot. If Create fails, the machine may
	// still exist. Create must not delete a machine that is billed, because that machine would go uncounted.
	Create(ctx context.Context, name string, userData []byte) error
	// Delete deletes a machine. It succeeds if the machine does not exist.
	Delete(ctx context.Context, name string) error
	// List returns the names of all of the cluster's machines. It may include other names.
	List(ctx context.Context) ([]string, error)
	// Verify returns an error if a machine could not be ordered, or could not reach the permanent hosts. It orders none.
	Verify(ctx context.Context, permanent []state.Host) error
}
