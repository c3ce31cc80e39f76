package api

import (
	"context"
	"errors"
	"net/http"

	"github.com/supervisord/supervisord/internal/cluster/session"
)

// Talk runs a session with an instance. It sends the frames from in and passes
// the frames it receives to out. The returned End contains an error if there
// was no exit code.
func Talk(ctx context.Context, c *Client, o session.Order, in <-chan session.Frame, out session.Sink) (session.End, error) {
	r, err := c.request(ctx, http.MethodPost, "v1/session", nil, nil)
	if err != nil {
		return session.End{}, err
	}
	r.Header.Set("Content-Type", "application/octet-stream")
	waiting, end := withoutResponseTimeout(c)
	defer end()
	ended, err := session.Talk(waiting.do, r, o, in, out)
	if errors.Is(err, session.ErrCutOff) && ctx.Err() == nil {
		err = &UnreachableError{Where: c.where, Err: err}
	}
	return ended, err
}
