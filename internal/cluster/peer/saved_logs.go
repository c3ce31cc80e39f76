package peer

import (
	"context"
	"errors"
	"io"
	"net/http"
)

const pathSavedLogs = "/rpc/v1/saved-logs"

// SavedLogs provides the logs of a host's removed instances.
type SavedLogs interface {
	// ExportLogs writes all saved logs for another host.
	ExportLogs(ctx context.Context, to io.Writer) error
}

func serveSavedLogs(mux *http.ServeMux, logs SavedLogs) {
	stream(mux, pathSavedLogs, func(r *http.Request, _ none, to, _ io.Writer) error {
		if logs == nil {
			return errors.New("this host saves no logs")
		}
		return logs.ExportLogs(r.Context(), to)
	})
}

// ExportLogs calls [SavedLogs.ExportLogs] on the host at address.
func (a Archive) ExportLogs(ctx context.Context, address string, to io.Writer) error {
	return (&Client{http: a.http}).stream(ctx, address, pathSavedLogs, none{}, to, io.Discard)
}
