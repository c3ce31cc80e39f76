package nginx

import (
	"cmp"
	"context"
	"fmt"
	"time"
)

// Container is a container that nginx runs in.
type Container interface {
	// Exec runs a program in the container to completion and returns its
	// combined output and exit code. It returns an error only if the program
	// could not be run.
	Exec(ctx context.Context, argv []string) (output []byte, exitCode int, err error)
	// Signal sends a signal such as "HUP" to the container's init process. The
	// error wraps ErrNotRunning if the container is not running.
	Signal(ctx context.Context, signal string) error
}

// Contained is an nginx that runs in a container whose init process is nginx's
// master. It uses the host network, because it must listen on the host's
// addresses and see real client addresses. The directory of its main file and
// the Applier's root are mounted at the same paths as on the host.
type Contained struct {
	Container Container
	// Binary is the nginx executable in the container. The default is "nginx".
	Binary string
	// Status is the address of the status server, as in lbconfig.Config.
	Status string
}

var _ Process = Contained{}

// Test runs nginx -t in the container.
func (c Contained) Test(ctx context.Context, conf string) error {
	binary := cmp.Or(c.Binary, "nginx")
	return testConfiguration(conf, func(args ...string) ([]byte, int, error) {
		output, code, err := c.Container.Exec(ctx, append([]string{binary}, args...))
		if err != nil {
			return nil, 0, fmt.Errorf("running %s -t in its container: %w", binary, err)
		}
		return output, code, nil
	})
}

// Reload sends SIGHUP to the container.
func (c Contained) Reload(ctx context.Context) (time.Duration, error) {
	if err := c.Container.Signal(ctx, "HUP"); err != nil {
		return 0, fmt.Errorf("sending SIGHUP to nginx's container: %w", err)
	}
	return masterOverlap, nil
}

// Version queries the status server over the host network.
func (c Contained) Version(ctx context.Context) (string, error) { return askVersion(ctx, c.Status) }

// Instances queries the status server over the host network.
func (c Contained) Instances(ctx context.Context, reread bool) (uint32, error) {
	return askInstances(ctx, c.Status, reread)
}

// Generation queries the status server over the host network.
func (c Contained) Generation(ctx context.Context) (uint64, error) {
	return askGeneration(ctx, c.Status)
}
