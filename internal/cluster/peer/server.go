package peer

import (
	"context"
	"errors"
	"log/slog"
	"net/http"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
)

// Server responds to the calls that were added to it with their Serve methods.
type Server struct {
	mux *http.ServeMux
	// direct maps the name of each call to its handler, for a Link.
	direct map[string]any
	log    *slog.Logger
}

// NewServer returns a Server that responds only to Ping.
func NewServer(log *slog.Logger) *Server {
	s := &Server{mux: http.NewServeMux(), direct: map[string]any{}, log: log}
	s.mux.HandleFunc("GET "+pathPing, func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusNoContent) })
	return s
}

func (s *Server) add(name string, direct any, overHTTP http.HandlerFunc) {
	s.direct[name] = direct
	s.mux.HandleFunc("POST "+prefix+name, overHTTP)
}

// Handler serves the calls over HTTP. The caller function returns the server ID of a request's sender.
func (s *Server) Handler(caller func(*http.Request) string) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		s.mux.ServeHTTP(w, r.WithContext(context.WithValue(r.Context(), callerKey{}, caller(r))))
	})
}

type callerKey struct{}

// Caller returns the server ID of the host whose call is being served.
func Caller(ctx context.Context) string {
	id, _ := ctx.Value(callerKey{}).(string)
	return id
}

// ServeEntries makes s add Raft servers with f. A server can add only itself.
func (s *Server) ServeEntries(f func(context.Context, exchange.Entry) error) {
	enter.Serve(s, func(ctx context.Context, e exchange.Entry) (None, error) {
		if Caller(ctx) != e.Server {
			return None{}, errors.New("a server can only register itself")
		}
		return None{}, f(ctx, e)
	})
}

// ServeFiles makes s serve the requests below PathFiles with h.
func (s *Server) ServeFiles(h http.Handler) { s.mux.Handle("GET "+PathFiles+"/", h) }
