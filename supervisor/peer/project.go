package peer

import (
	"context"
	"errors"
	"log/slog"
	"net/http"

	"github.com/supervisord/supervisord/supervisor/state"
)

const pathFingerprints = "/rpc/v1/fingerprints"

// Project is a host's project directory.
type Project interface {
	// Fingerprints identifies this host's copies of the named files and directories.
	Fingerprints(names []string) map[string]state.Fingerprint
}

func serveProject(mux *http.ServeMux, log *slog.Logger, p Project) {
	serve(mux, log, pathFingerprints, func(_ *http.Request, names []string) (map[string]state.Fingerprint, error) {
		if p == nil {
			return nil, errors.New("this host has no project directory")
		}
		return p.Fingerprints(names), nil
	})
}

// Fingerprints calls [Project.Fingerprints] on the host at address.
func (c *Client) Fingerprints(ctx context.Context, address string, names []string) (map[string]state.Fingerprint, error) {
	return call[map[string]state.Fingerprint](ctx, c, address, pathFingerprints, names)
}
