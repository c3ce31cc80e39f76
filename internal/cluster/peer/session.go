package peer

import (
	"context"
	"errors"
	"fmt"
	"net/http"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/cluster/session"
)

// ServeSessions makes s run commands and copy files in instances with run. This call streams in both directions.
func (s *Server) ServeSessions(run func(context.Context, session.Order, <-chan session.Frame, *session.Writer) (int, error)) {
	s.mux.HandleFunc("POST "+pathSession, func(w http.ResponseWriter, r *http.Request) {
		q := session.NewRequest(w, r)
		defer q.Close()
		if err := q.Accept(); err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		err := q.Run(r.Context(), func(ctx context.Context, in <-chan session.Frame, out *session.Writer) (int, error) {
			return run(ctx, q.Order, in, out)
		})
		if err != nil {
			s.log.DebugContext(r.Context(), "session client disconnected", "err", err)
		}
	})
}

// Session runs a session on the host at address.
func (c *Client) Session(ctx context.Context, address string, o session.Order, in <-chan session.Frame, out *session.Writer) (code int, err error) {
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+address+pathSession, nil)
	if err != nil {
		return 0, fmt.Errorf("call %s: %w", address, err)
	}
	end, err := session.Talk(func(r *http.Request) (*http.Response, error) {
		response, err := c.http.Do(r)
		if err != nil || response.StatusCode == http.StatusOK {
			return response, err
		}
		return nil, errors.Join(&exchange.RemoteError{Address: address, Message: "returned " + response.Status + "; it may run a different version"}, response.Body.Close())
	}, r, o, in, out)
	switch {
	case err != nil:
		return 0, fmt.Errorf("session with %s: %w", address, err)
	case end.Error != "":
		return 0, errors.New(end.Error)
	}
	return end.Code, nil
}
