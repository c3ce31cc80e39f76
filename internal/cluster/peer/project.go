package peer

import (
	"context"
	"errors"
	"log/slog"
	"net/http"

	"github.com/supervisord/supervisord/internal/decide/preflight"
	"github.com/supervisord/supervisord/internal/state"
)

const (
	pathFingerprints = "/rpc/v1/fingerprints"
	pathPreflight    = "/rpc/v1/preflight"
)

// Project is what a host has of a project: its directory and its storage.
type Project interface {
	// Fingerprints identifies this host's copies of the named files and directories.
	Fingerprints(names []string) map[string]state.Fingerprint
	// Preflight responds to a query about this host's data and engine.
	Preflight(ctx context.Context, q preflight.Query) (preflight.Findings, error)
}

var errNoProject = errors.New("this host has no project directory")

func serveProject(mux *http.ServeMux, log *slog.Logger, p Project) {
	serve(mux, log, pathFingerprints, func(_ *http.Request, names []string) (map[string]state.Fingerprint, error) {
		if p == nil {
			return nil, errNoProject
		}
		return p.Fingerprints(names), nil
	})
	serve(mux, log, pathPreflight, func(r *http.Request, q preflight.Query) (preflight.Findings, error) {
		if p == nil {
			return preflight.Findings{}, errNoProject
		}
		return p.Preflight(r.Context(), q)
	})
}

// Fingerprints calls [Project.Fingerprints] on the host at address.
func (c *Client) Fingerprints(ctx context.Context, address string, names []string) (map[string]state.Fingerprint, error) {
	return call[map[string]state.Fingerprint](ctx, c, address, pathFingerprints, names)
}

// Preflight calls [Project.Preflight] on the host at address.
func (c *Client) Preflight(ctx context.Context, address string, q preflight.Query) (preflight.Findings, error) {
	return call[preflight.Findings](ctx, c, address, pathPreflight, q)
}
