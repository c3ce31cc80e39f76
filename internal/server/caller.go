package server

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"net"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/supervisord/supervisord/internal/base/ctxtime"
	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/server/auth"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/state/redact"
	"github.com/supervisord/supervisord/supervisor/api"
)

// Kinds of callers, as reported by GET /v1/whoami.
const (
	kindAnonymous = "anonymous"
	kindSocket    = "socket"
	kindTokenFile = "token-file"
	kindToken     = "token"
	kindSession   = "session"
)

// caller is the authenticated origin of a request.
type caller struct {
	kind string
	// name is the identity, or empty if it is unknown. from is where it connected from.
	name, from string
	// role is empty for an anonymous caller, and denied is then the response to a
	// request that needs a role.
	role   state.APIRole
	denied error
	// tokenHash identifies the API token that the caller depends on, directly or
	// through a session. expires is zero if the credential does not expire.
	tokenHash string
	expires   time.Time
	// projects is state.APIToken.Projects of that token.
	projects string
	// selection is set by enterProject.
	selection
	// secrets caches the secrets of a project token's project.
	secrets *redact.Cache
	// verbatim exempts a successful response from redaction.
	verbatim bool
	// details are the parameters of the request for the audit trail.
	details []string
}

type (
	callerKey struct{}
	peerKey   struct{}
)

// callerOf returns the caller of a request that has passed protect.
func callerOf(r *http.Request) *caller {
	if c, ok := r.Context().Value(callerKey{}).(*caller); ok {
		return c
	}
	return &caller{kind: kindAnonymous}
}

// has reports whether the caller's role includes a permission that requires a role.
func (c *caller) has(p permission) bool {
	switch c.role {
	case state.APIAdmin:
		return true
	case state.APIDeploy:
		return p >= needsNothing && p <= needsDeploy
	case state.APIRehearse:
		return p == needsNothing || p == needsRehearse
	case state.APIRead:
		return p >= needsNothing && p <= needsRead
	}
	return false
}

// withPeer lets the requests of a Unix socket connection look up its user.
func withPeer(ctx context.Context, conn net.Conn) context.Context {
	if b, ok := conn.(*boundedConn); ok {
		conn = b.Conn
	}
	unix, ok := conn.(*net.UnixConn)
	if !ok {
		return ctx
	}
	return context.WithValue(ctx, peerKey{}, sync.OnceValues(func() (auth.Peer, error) { return auth.PeerOf(unix) }))
}

// socketCaller returns the caller of a request on the Unix socket.
func (s *server) socketCaller(r *http.Request) *caller {
	c := &caller{kind: kindSocket, from: "socket", role: state.APIAdmin}
	if !s.IdentifyUsers {
		return c
	}
	c.name = "an unknown user"
	if lookup, ok := r.Context().Value(peerKey{}).(func() (auth.Peer, error)); ok {
		peer, err := lookup()
		if err != nil {
			s.Log.WarnContext(r.Context(), "cannot identify the user of the socket", "err", err)
			return c
		}
		c.name, c.from = peer.User, cmp.Or(peer.RemoteHost, c.from)
	}
	return c
}

// authenticate identifies the caller of a request. A caller whose credential is
// missing or invalid is anonymous.
func (s *server) authenticate(r *http.Request) *caller {
	from := addressOf(r.RemoteAddr)
	if s.Trusted {
		socket := s.socketCaller(r)
		if !s.limitsSocket(r) {
			return socket
		}
		from = socket.from
	}
	c, err := s.identify(r)
	if err != nil {
		c = caller{kind: kindAnonymous, denied: err}
	}
	c.from = from
	c.secrets = &redact.Cache{}
	return &c
}

// limitsSocket reports whether the token of a request applies although the socket needs none, as over SSH.
// A project token and a token with the rehearse role do. So does an unknown token in a side project, because it
// may be a revoked project token.
func (s *server) limitsSocket(r *http.Request) bool {
	sent := bearer(r)
	if !strings.HasPrefix(sent, exchange.TokenPrefix) {
		return false
	}
	c, _ := s.backend.Current()
	t, _ := s.validToken(c, hashToken(sent))
	restricted := t.Projects != "" || t.Role == state.APIRehearse
	return restricted || (t.Hash == "" && (r.URL.Query().Has("project") || strings.HasPrefix(r.URL.Path, "/v1/projects/")))
}

// withSocketHint explains a denial on the socket, whose user may not know that the client has sent a token.
func (s *server) withSocketHint(r *http.Request, e *api.Error) *api.Error {
	if e.Status != http.StatusForbidden || !s.Trusted || !s.limitsSocket(r) {
		return e
	}
	explained := *e
	explained.Hint = strings.TrimPrefix(e.Hint+"; the token also applies over SSH and the socket, "+
		"so unset SUPERVISORD_TOKEN or omit --token to use your own access", "; ")
	return &explained
}

func (s *server) identify(r *http.Request) (caller, error) {
	if err := requireTLS(r, s.Trusted); err != nil {
		return caller{}, err
	}
	sent := bearer(r)
	if sent == "" {
		return caller{}, s.tokenRequired()
	}
	grant, expires, isSession := s.SignIns.Lookup(sent, s.Now())
	isToken := strings.HasPrefix(sent, exchange.TokenPrefix) && !strings.HasPrefix(s.Token, exchange.TokenPrefix)
	// Only the replicated state shows that a token has not been revoked.
	if (isToken || grant.TokenHash != "") && !s.awaitCluster(r.Context()) {
		return caller{}, errPartitioned()
	}
	cluster, _ := s.backend.Current()
	if isSession && s.honors(cluster, grant) {
		t, _ := s.validToken(cluster, grant.TokenHash)
		return caller{
			kind: kindSession, name: grant.Name, role: roleOf(grant), tokenHash: grant.TokenHash, expires: expires, projects: t.Projects,
		}, nil
	}
	if t, ok := s.validToken(cluster, hashToken(sent)); ok && s.awaitCluster(r.Context()) {
		return caller{
			kind: kindToken, name: "token " + t.Name, role: t.Role, tokenHash: t.Hash, expires: t.Expires, projects: t.Projects,
		}, nil
	}
	// People choose the token in the file, so it is the only one that guessing can find.
	// The delay precedes the comparison, so that giving up early reveals nothing.
	limited := s.failures.limited(r.RemoteAddr, s.Now())
	if limited && ctxtime.Sleep(r.Context(), failureDelay) != nil {
		return caller{}, errTooManyFailures()
	}
	if s.Token != "" && equal(sent, s.Token) {
		return caller{kind: kindTokenFile, name: "the token file", role: state.APIAdmin}, nil
	}
	s.failed(r)
	switch {
	case limited:
		return caller{}, errTooManyFailures()
	case s.Token == "" && cluster.Access.Tokens.Len() == 0 && !isToken:
		return caller{}, s.tokenRequired()
	}
	return caller{}, &api.Error{Status: http.StatusForbidden, Message: "the token is invalid, has expired or has been revoked"}
}

// tokenRequired returns the error for a request without a credential.
func (s *server) tokenRequired() error {
	if c, _ := s.backend.Current(); s.Token == "" && c.Access.Tokens.Len() == 0 {
		return &api.Error{
			Status:  http.StatusForbidden,
			Message: "this request requires the unix socket, a token or signing in",
			Hint:    "use the command line as root on the host, sign in with supervisord ui, or run supervisord api-token create NAME --role ROLE",
		}
	}
	return &api.Error{
		Status:  http.StatusForbidden,
		Message: "this request requires a token",
		Hint:    "send it as Authorization: Bearer TOKEN (--token on the command line), or use the unix socket",
	}
}

func errPartitioned() error {
	return &api.Error{
		Status:  http.StatusServiceUnavailable,
		Message: "this host cannot reach the cluster, so it cannot check whether the token has been revoked",
		Hint:    "use another host, the unix socket or the token file",
	}
}

func hashToken(token string) string {
	sum := sha256.Sum256([]byte(token))
	return hex.EncodeToString(sum[:])
}

// validToken returns the API token with a hash, unless it has expired. Comparing hashes
// keeps timing from revealing a token.
func (s *server) validToken(c state.Cluster, hash string) (state.APIToken, bool) {
	for t := range c.Access.Tokens.Values() {
		if t.Hash == hash {
			return t, s.Now().Before(t.Expires)
		}
	}
	return state.APIToken{}, false
}

// honors reports whether a browser's grant is still valid: browsers have not been signed
// out since, and the token that created its link, if any, is valid.
func (s *server) honors(c state.Cluster, g auth.Grant) bool {
	if g.SignOuts != c.Access.SignOuts {
		return false
	}
	_, valid := s.validToken(c, g.TokenHash)
	return valid || g.TokenHash == ""
}

// roleOf returns a grant's role. A code from auth.SignInDesk.Code grants everything.
func roleOf(g auth.Grant) state.APIRole { return cmp.Or(state.APIRole(g.Role), state.APIAdmin) }

const (
	// clusterWait is how long a new request waits for this host to catch up with the
	// cluster, which covers an election. clusterPoll is the interval between checks.
	clusterWait = 5 * time.Second
	clusterPoll = 25 * time.Millisecond
	// partitionGrace is how long an open request outlasts the loss of the cluster, so
	// that an election does not interrupt it.
	partitionGrace = 10 * time.Second
	// recheckInterval is the interval between checks of an open request's credential,
	// in addition to one check per change of the state.
	recheckInterval = time.Second
)

// awaitCluster reports whether this host's state is current, or becomes so shortly.
func (s *server) awaitCluster(ctx context.Context) bool {
	for waited := time.Duration(0); !s.backend.Local().Connected; waited += clusterPoll {
		if waited >= clusterWait || ctxtime.Sleep(ctx, clusterPoll) != nil {
			return false
		}
	}
	return true
}

var errRevoked = errors.New("the token or session has expired, was revoked, or cannot be checked without the cluster")

// untilRevoked returns a context that is canceled with errRevoked when the caller's token
// or session stops being valid. The returned function must be called when the request has
// ended.
func (s *server) untilRevoked(r *http.Request, c *caller) (context.Context, func()) {
	if c.kind != kindToken && c.kind != kindSession {
		return r.Context(), func() {}
	}
	ctx, cancel := context.WithCancelCause(r.Context())
	kind := c.kind
	hash := c.tokenHash
	key := bearer(r)
	valid := func(cluster state.Cluster) bool {
		if kind == kindToken {
			_, ok := s.validToken(cluster, hash)
			return ok
		}
		grant, _, ok := s.SignIns.Lookup(key, s.Now())
		return ok && s.honors(cluster, grant)
	}
	var watcher sync.WaitGroup
	watcher.Go(func() {
		defer cancel(errRevoked)
		s.watchCredential(ctx, valid, hash != "")
	})
	return ctx, func() {
		cancel(nil)
		watcher.Wait()
	}
}

// watchCredential returns when ctx is done or a credential is no longer valid. A
// replicated credential is also invalid on a partitioned host.
func (s *server) watchCredential(ctx context.Context, valid func(state.Cluster) bool, replicated bool) {
	tick := time.NewTicker(recheckInterval)
	defer tick.Stop()
	var partitioned time.Duration
	for partitioned < partitionGrace {
		cluster, changed := s.backend.Current()
		if !valid(cluster) {
			return
		}
		select {
		case <-ctx.Done():
			return
		case <-changed:
		case <-tick.C:
			if partitioned += recheckInterval; !replicated || s.backend.Local().Connected {
				partitioned = 0
			}
		}
	}
}
