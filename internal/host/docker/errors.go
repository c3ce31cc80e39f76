package docker

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strconv"
	"strings"
	"syscall"

	cerrdefs "github.com/containerd/errdefs"
	"github.com/docker/docker/client"

	"github.com/supervisord/supervisord/internal/host/agent"
)

// ErrUnavailable means that Docker was unreachable or stopped responding during
// the call, because it is restarting, stopped or hung. The call may or may not
// have taken effect.
var ErrUnavailable = agent.ErrUnavailable

// ErrNotRunning means that a container named by the operator is not running or
// does not exist.
var ErrNotRunning = errors.New("the container is not running")

// failure formats the error of a call. If ctx is done, it returns the context's
// error, because the client's error is then only a side effect.
func failure(ctx context.Context, err error, format string, args ...any) error {
	what := fmt.Sprintf(format, args...)
	switch {
	case ctx.Err() != nil:
		return fmt.Errorf("%s: %w", what, ctx.Err())
	case isUnavailable(err) && !errors.Is(err, ErrUnavailable):
		return fmt.Errorf("%s: %w: %w", what, ErrUnavailable, err)
	}
	return fmt.Errorf("%s: %w", what, err)
}

// isUnavailable reports whether err means that Docker is unavailable. A deadline error
// here is our own timeout, because the caller's context has already been
// checked.
func isUnavailable(err error) bool {
	var network net.Error
	return client.IsErrConnectionFailed(err) ||
		errors.Is(err, context.DeadlineExceeded) ||
		errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) ||
		errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE) ||
		errors.As(err, &network)
}

// noImage reports whether a create failed because the image, or its variant for
// the platform, is missing. Missing networks and volumes also cause "not found"
// errors.
func noImage(err error) bool {
	return cerrdefs.IsNotFound(err) && (strings.Contains(err.Error(), "No such image") ||
		strings.Contains(err.Error(), "does not match the specified platform"))
}

// bindFailed reports whether a start failed because some address is in use.
func bindFailed(err error) bool {
	text := err.Error()
	return strings.Contains(text, "port is already allocated") || strings.Contains(text, "address already in use")
}

// portTaken reports whether a start failed because another process or container
// is using the given address. The message must contain that address, because a
// port that the operator publishes may also be in use, and then choosing
// another port would not help.
func portTaken(err error, hostIP string, hostPort int) bool {
	text := err.Error()
	if !bindFailed(err) {
		return false
	}
	for _, host := range []string{hostIP, "[" + hostIP + "]"} {
		address := host + ":" + strconv.Itoa(hostPort)
		_, rest, found := strings.Cut(text, address)
		if found && (rest == "" || rest[0] < '0' || rest[0] > '9') {
			return true
		}
	}
	return false
}
