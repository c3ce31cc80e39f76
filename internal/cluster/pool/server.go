package pool

import (
	"context"
	"crypto/subtle"
	"io"
	"log/slog"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/supervisord/supervisord/internal/base/text"
	"github.com/supervisord/supervisord/internal/cluster/follow"
	"github.com/supervisord/supervisord/internal/state"
)

const (
	// pathBinary is followed by the checksum of the requested build.
	pathBinary  = "/join/v1/binary/"
	pathFailure = "/join/v1/failure"

	// maxReason limits a machine's failure report, in bytes.
	maxReason      = 600
	proposeTimeout = 5 * time.Second
)

// BootCluster provides this host's view of the cluster.
type BootCluster interface {
	follow.Writable
	follow.Timed
}

// BootServer serves the machines that have not joined yet. The listener for joining hosts limits
// their connections and the duration of each request.
type BootServer struct {
	Cluster BootCluster
	Binary  *Binary
	Log     *slog.Logger
}

// Handler serves the requests of the user data, and passes all others to next.
func (s BootServer) Handler(next http.Handler) http.Handler {
	mux := http.NewServeMux()
	mux.Handle("/", next)
	mux.Handle("GET "+pathBinary+"{checksum}", s.authenticated(s.serveBinary))
	mux.Handle("POST "+pathFailure, s.authenticated(s.serveFailure))
	return mux
}

// authenticated requires the ID and hash of a machine's join token. They admit no host.
func (s BootServer) authenticated(serve func(w http.ResponseWriter, r *http.Request, machine string)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		id, hash, _ := strings.Cut(strings.TrimPrefix(r.Header.Get("Authorization"), "Bearer "), ".")
		c, _ := s.Cluster.Current()
		token, _ := c.Tokens.Get(id)
		matches := subtle.ConstantTimeCompare([]byte(hash), []byte(token.Hash)) == 1
		if !matches || token.Machine == "" || !s.Cluster.Now().Before(token.Expires) {
			http.Error(w, "the credential is not valid", http.StatusForbidden)
			return
		}
		serve(w, r, token.Machine)
	}
}

func (s BootServer) serveBinary(w http.ResponseWriter, r *http.Request, machine string) {
	checksum, size, err := s.Binary.identify()
	switch {
	case err != nil:
		http.Error(w, err.Error(), http.StatusInternalServerError)
	case checksum != r.PathValue("checksum"):
		http.Error(w, "this host runs another build", http.StatusNotFound)
	default:
		w.Header().Set("Content-Type", "application/octet-stream")
		w.Header().Set("Content-Length", strconv.FormatInt(size, 10))
		_, err = s.Binary.copyTo(w)
	}
	if err != nil {
		s.Log.WarnContext(r.Context(), "cannot send the binary to a new machine", "machine", machine, "err", err)
	}
}

// serveFailure records why a machine cannot join, and has the machine deleted or kept for inspection.
func (s BootServer) serveFailure(w http.ResponseWriter, r *http.Request, machine string) {
	reason, err := io.ReadAll(io.LimitReader(r.Body, maxReason))
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	ctx, cancel := context.WithTimeout(r.Context(), proposeTimeout)
	defer cancel()
	failure := state.DeleteMachine{Name: machine, Reason: "setup failed: " + text.Line(string(reason)), Failed: true}
	c, _ := s.Cluster.Current()
	m, _ := c.Machines.Get(machine)
	if err := s.Cluster.Propose(ctx, m.KeepOr(failure)); err != nil {
		s.Log.WarnContext(ctx, "cannot record a machine's failure", "machine", machine, "reason", failure.Reason, "err", err)
		http.Error(w, "cannot record the failure", http.StatusServiceUnavailable)
	}
}
