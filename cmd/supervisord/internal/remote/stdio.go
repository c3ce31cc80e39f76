package remote

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"syscall"
)

// Greeting is the first line that dial-stdio prints. It confirms that the daemon
// responds, and separates the connection from any output of the user's login scripts.
type Greeting struct {
	// Cluster is the ID of the daemon's cluster.
	Cluster string `json:"cluster"`
	// Connected reports whether the daemon has a leader.
	Connected bool `json:"connected"`
}

const (
	greetingPrefix = "supervisord dial-stdio "
	// maxBanner limits the output that precedes the greeting.
	maxBanner = 64 << 10
)

// Relay prints a greeting and then copies between the standard streams and the
// daemon's socket until the daemon closes the connection or ctx is done.
func Relay(ctx context.Context, socket string, g Greeting, in io.Reader, out io.Writer) error {
	var dialer net.Dialer
	conn, err := dialer.DialContext(ctx, "unix", socket)
	if err != nil {
		return err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	line, err := json.Marshal(g)
	if err != nil {
		return err
	}
	if _, err := fmt.Fprintf(out, "%s%s\n", greetingPrefix, line); err != nil {
		return err
	}
	// A read from standard input cannot be interrupted, so the process's exit ends this
	// goroutine. If the daemon stops reading, its response explains why.
	go func() {
		_, _ = io.Copy(conn, in)
		_ = conn.(*net.UnixConn).CloseWrite()
	}()
	if _, err := io.Copy(out, conn); err != nil && ctx.Err() == nil && !errors.Is(err, syscall.ECONNRESET) {
		return err
	}
	return nil
}

// readGreeting skips everything up to the greeting and parses it.
func readGreeting(from *bufio.Reader) (g Greeting, err error) {
	for skipped := 0; skipped < maxBanner; {
		line, err := from.ReadSlice('\n')
		if err != nil && !errors.Is(err, bufio.ErrBufferFull) {
			return g, err
		}
		if _, text, found := strings.Cut(string(line), greetingPrefix+"{"); found {
			if err := json.Unmarshal([]byte("{"+text), &g); err != nil {
				return g, fmt.Errorf("read the greeting of dial-stdio: %w", err)
			}
			return g, nil
		}
		skipped += len(line)
	}
	return g, errors.New("the remote command is not supervisord dial-stdio")
}
