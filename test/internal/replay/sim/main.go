// Command sim runs the simulation with exact replay. It passes its arguments to go test:
//
//	go run ./test/internal/replay/sim -run 'TestSimGenerated$' -sim.seed=5042
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"slices"

	"github.com/supervisord/supervisord/test/internal/replay"
)

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "sim:", err)
		os.Exit(1)
	}
}

func run(args []string) (err error) {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	dir, err := os.MkdirTemp("", "replay")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	flags, err := replay.Flags(ctx, dir)
	if ctx.Err() != nil {
		return ctx.Err()
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "sim: using the stock runtime, on which a seed may not replay:", err)
	}
	test := []string{"test", "github.com/supervisord/supervisord/" + replay.Package, "-vet=off", "-count=1"}
	cmd := replay.Go(ctx, slices.Concat(test, flags, args)...)
	cmd.Cancel = func() error { return cmd.Process.Signal(os.Interrupt) }
	cmd.Stdout = os.Stdout
	cmd.Stderr = os.Stderr
	return cmd.Run()
}
