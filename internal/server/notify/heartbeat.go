package notify

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/supervisord/supervisord/internal/state/stateformat"
)

// heartbeatName is the heartbeat's name in the list of receivers. No real
// receiver can have this name.
const heartbeatName = "heartbeat"

// heartbeat calls a URL periodically while the cluster works. The external
// service raises the alarm when the calls stop, which a failed cluster could
// not do.
func (s *Sender) heartbeat(ctx context.Context) {
	var last time.Time
	tick := time.NewTicker(maxPause)
	defer tick.Stop()
	for {
		c, changed := s.Cluster.Current()
		n := c.Spec.Notify
		// Below the floor, no alert can be raised, so only the missing heartbeat reaches an operator.
		if n.HeartbeatFile != "" && time.Since(last) >= n.HeartbeatEvery && c.Supports(stateformat.Floor) {
			last = time.Now()
			err := s.beat(ctx, n.HeartbeatFile)
			if ctx.Err() != nil {
				return
			}
			s.mu.Lock()
			st := s.standing[heartbeatName]
			if st == nil {
				st = &standing{Name: heartbeatName, Type: heartbeatName}
				s.standing[heartbeatName] = st
			}
			if err != nil {
				st.fail(err)
				s.Log.WarnContext(ctx, "the heartbeat was not sent", "err", err)
			} else {
				st.succeed(1)
			}
			s.mu.Unlock()
		}
		next := tick.C
		if n.HeartbeatFile == "" {
			next = nil
			s.mu.Lock()
			delete(s.standing, heartbeatName)
			s.mu.Unlock()
		}
		select {
		case <-ctx.Done():
			return
		case <-changed:
		case <-next:
		}
	}
}

func (s *Sender) beat(ctx context.Context, file string) error {
	if err := s.Alive(); err != nil {
		return fmt.Errorf("this host is unhealthy: %w", err)
	}
	to, err := readSecret(file)
	if err != nil {
		return fmt.Errorf("on %s: %w", s.Host, err)
	}
	ctx, cancel := context.WithTimeout(ctx, sendTimeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, to, nil)
	if err != nil {
		return errors.New("the URL in " + file + " is not valid")
	}
	req.Header.Set("User-Agent", "supervisord")
	if err := do(s.client, req); err != nil {
		return secrets{url: to}.redact(err)
	}
	return nil
}
