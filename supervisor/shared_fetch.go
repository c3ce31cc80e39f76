package supervisor

import (
	"context"
	"sync"
)

// sharedFetch makes concurrent requests for an image share one transfer. On a new host, all
// instances of a service request their image at the same time.
type sharedFetch struct {
	fetch func(ctx context.Context, ref string) error

	mu     sync.Mutex
	active map[string]*imageTransfer
}

// imageTransfer holds the result of a fetch once done is closed.
type imageTransfer struct {
	done     chan struct{}
	err      error
	canceled bool
}

// do fetches an image or waits for the fetch in progress. If that fetch is canceled, do takes over.
func (s *sharedFetch) do(ctx context.Context, ref string) error {
	for {
		s.mu.Lock()
		transfer, inProgress := s.active[ref]
		if !inProgress {
			transfer = &imageTransfer{done: make(chan struct{})}
			s.active[ref] = transfer
		}
		s.mu.Unlock()
		if !inProgress {
			return s.run(ctx, ref, transfer)
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-transfer.done:
		}
		if !transfer.canceled {
			return transfer.err
		}
	}
}

func (s *sharedFetch) run(ctx context.Context, ref string, transfer *imageTransfer) error {
	transfer.err = s.fetch(ctx, ref)
	transfer.canceled = transfer.err != nil && ctx.Err() != nil
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.active, ref)
	close(transfer.done)
	return transfer.err
}
