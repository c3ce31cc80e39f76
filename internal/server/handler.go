package server

import (
	"errors"
	"fmt"
	"log/slog"
	"math"
	"net/http"
	"time"

	"github.com/supervisord/supervisord/internal/server/auth"
	"github.com/supervisord/supervisord/internal/state/redact"
)

// Options configures a handler. Log is required.
type Options struct {
	// Token has the admin role, in addition to the API tokens in the state.
	// Callers send it as "Authorization: Bearer TOKEN". It may be empty.
	Token string
	// RequireToken denies anonymous callers the status and the metrics even if they are on this host.
	RequireToken bool
	// IdentifyUsers records changes on a Trusted handler under the user of the
	// socket, instead of the name that the request claims. It requires Serve.
	IdentifyUsers bool
	// Audit records the requests for changes. It may be nil.
	Audit *auth.Trail
	// Trusted is set for the unix socket, where the file mode controls access.
	Trusted bool
	// Hosts lists the lowercase hostnames that requests may be addressed to, in
	// addition to localhost, IP addresses and the names of the cluster's hosts.
	Hosts []string
	// SignIns tracks the signed-in browsers and is shared by all of a daemon's
	// handlers. If it is nil, no browser is signed in.
	SignIns *auth.SignInDesk
	// Page is the URL of the web UI, for use in links. It is empty if there is
	// no web UI.
	Page string
	Log  *slog.Logger
	// Stopping, when closed, ends event and log streams so that the server can
	// shut down. It may be nil.
	Stopping <-chan struct{}
	// Heartbeat is the interval between keepalives on an idle event stream. The
	// default is 15s.
	Heartbeat time.Duration
	// Now returns the current time. The default is time.Now.
	Now func() time.Time
}

// Ages beyond which the daemon is considered unhealthy.
const (
	// stalledAfter is the maximum age of the loop's last round. A commit can
	// block the loop for 5s before it times out.
	stalledAfter = 30 * time.Second
	// staleAfter is the maximum age of a health report. Reports are generated
	// every 10s.
	staleAfter = time.Minute
)

type server struct {
	Options
	backend Backend
	// metrics serves this host's metrics, and cluster serves the cluster's.
	metrics, cluster http.Handler
	// open counts the open streams.
	open quota
	// failures counts failed authentications.
	failures throttle
	known    redact.Cache
}

// Handler returns a handler that serves the API, the metrics and the web UI. It
// starts no background work and holds no connection beyond a request. It
// returns an error if o.Log is nil or a metric is registered twice.
func Handler(b Backend, o Options) (http.Handler, error) {
	if o.Log == nil {
		return nil, errors.New("api: the handler requires a Log")
	}
	if o.Heartbeat == 0 {
		o.Heartbeat = 15 * time.Second
	}
	if o.Now == nil {
		o.Now = time.Now
	}
	if o.SignIns == nil {
		o.SignIns = &auth.SignInDesk{}
	}
	s := &server{Options: o, backend: b, open: quota{most: math.MaxInt, mostEach: maxStreams}}
	s.backend.InstanceBackend = redactedLogs{b.InstanceBackend, s.secrets}
	var err error
	if s.metrics, err = newMetrics(b, ofHost, o.Now, o.Log); err == nil {
		s.cluster, err = newMetrics(b, ofCluster, o.Now, o.Log)
	}
	if err != nil {
		return nil, fmt.Errorf("api: register metrics: %w", err)
	}
	return s.guard(s.mux()), nil
}
