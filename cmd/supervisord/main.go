// Command supervisord is the daemon and its command-line interface. See the
// README.
package main

import (
	"context"
	"os"
	"os/signal"
	"syscall"

	"github.com/supervisord/supervisord/cmd/supervisord/internal/commands"
)

// version is set with -ldflags "-X main.version=…" in release builds.
var version string

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	// A second signal terminates the process immediately.
	context.AfterFunc(ctx, stop)
	os.Exit(commands.Program{
		Version: version, Args: os.Args[1:], Environ: os.Environ(),
		Stdin: os.Stdin, Stdout: os.Stdout, Stderr: os.Stderr,
	}.Run(ctx))
}
