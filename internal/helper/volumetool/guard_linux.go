package volumetool

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"time"

	"github.com/supervisord/supervisord/internal/base/ctxtime"
)

const (
	// A pause that the daemon requested just before it died may take effect after the
	// first unpause, so the guard repeats it for guardRounds.
	guardRounds   = 10
	guardInterval = 500 * time.Millisecond
	// guardMaxRounds limits the attempts while Docker reports errors.
	guardMaxRounds = 1200
	dockerTimeout  = 10 * time.Second
)

// guard ends a pause if the daemon does not. Its first report shows that it can reach
// Docker. The daemon removes the guard's container once it has ended the pause itself.
func (s *session) guard(ctx context.Context) error {
	transport := &http.Transport{DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", s.Guard.Socket)
	}}
	defer transport.CloseIdleConnections()
	docker := &http.Client{Transport: transport, Timeout: dockerTimeout}
	if status, err := call(ctx, docker, http.MethodGet, "/_ping"); err != nil {
		return fmt.Errorf("reach Docker: %w", err)
	} else if status != http.StatusOK {
		return fmt.Errorf("reach Docker: status %d", status)
	}
	if err := s.report(report{}); err != nil {
		return err
	}
	abandoned, cancel := context.WithTimeout(ctx, s.Guard.Limit)
	defer cancel()
	// The read cannot be interrupted, and ends with the process at the latest.
	go func() {
		_, _ = io.Copy(io.Discard, s.in) // An error also means that the daemon is gone.
		cancel()
	}()
	<-abandoned.Done()
	ctx = context.WithoutCancel(ctx)
	for round := 1; ; round++ {
		var err error
		for _, id := range s.Guard.Containers {
			// Docker responds with an error status if the container is not paused or is gone.
			_, failed := call(ctx, docker, http.MethodPost, "/containers/"+url.PathEscape(id)+"/unpause")
			err = errors.Join(err, failed)
		}
		if (err == nil && round >= guardRounds) || round == guardMaxRounds {
			return err
		}
		if err := ctxtime.Sleep(ctx, guardInterval); err != nil {
			return err
		}
	}
}

func call(ctx context.Context, docker *http.Client, method, path string) (status int, err error) {
	request, err := http.NewRequestWithContext(ctx, method, "http://docker"+path, nil)
	if err != nil {
		return 0, err
	}
	response, err := docker.Do(request)
	if err != nil {
		return 0, err
	}
	return response.StatusCode, response.Body.Close()
}
