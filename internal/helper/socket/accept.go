package socket

import (
	"context"
	"errors"
	"net"
	"sync"
	"time"
)

// This file is the program of the container that tests published ports.

// AcceptFor accepts and closes the TCP connections to addresses until d has passed or ctx is canceled.
func AcceptFor(ctx context.Context, d time.Duration, addresses []string) error {
	ctx, cancel := context.WithTimeout(ctx, d)
	defer cancel()
	var all sync.WaitGroup
	errs := make([]error, len(addresses))
	for n, address := range addresses {
		all.Go(func() {
			defer cancel()
			if err := serve(ctx, address); ctx.Err() == nil {
				errs[n] = err
			}
		})
	}
	all.Wait()
	return errors.Join(errs...)
}

func serve(ctx context.Context, address string) error {
	l, err := new(net.ListenConfig).Listen(ctx, "tcp", address)
	if err != nil {
		return err
	}
	// Closing only interrupts Accept, which reports the result.
	context.AfterFunc(ctx, func() { _ = l.Close() })
	for {
		c, err := l.Accept()
		if err != nil {
			return err
		}
		if err := c.Close(); err != nil {
			return err
		}
	}
}
