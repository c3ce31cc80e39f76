package server

import (
	"net/http"
	"strings"

	"github.com/supervisord/supervisord/internal/server/auth"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/supervisor/api"
)

// viaBrowser follows the name of whoever created a session's link.
const viaBrowser = " via the web UI"

// notFromBrowser rejects a request from a browser session. A session must not create a
// credential that outlasts it.
func notFromBrowser(r *http.Request, action string) error {
	if callerOf(r).kind != kindSession {
		return nil
	}
	return &api.Error{Status: http.StatusForbidden, Message: "a browser session cannot " + action, Hint: "use the command line"}
}

func (s *server) code(r *http.Request) (any, error) {
	if err := notFromBrowser(r, "create sign-in links"); err != nil {
		return nil, err
	}
	if s.Page == "" {
		return nil, &api.Error{Status: http.StatusConflict, Message: "the web UI is disabled on this daemon", Hint: "start it with --listen 127.0.0.1:9370"}
	}
	c := callerOf(r)
	cluster, _ := s.backend.Current()
	grant := auth.Grant{Role: string(c.role), TokenHash: c.tokenHash, NotAfter: c.expires, SignOuts: cluster.Access.SignOuts}
	if c.name != "" {
		grant.Name = c.name + viaBrowser
	}
	code, expires := s.SignIns.CodeFor(grant, s.Now())
	return api.SignInCode{Page: s.Page, Code: code, Expires: expires}, nil
}

func (s *server) signIn(r *http.Request) (any, error) {
	if err := requireTLS(r, s.Trusted); err != nil {
		return nil, err
	}
	var body api.SignIn
	if err := readBody(r, &body); err != nil {
		return nil, err
	}
	key, expires, redeemed := s.SignIns.Redeem(body.Code, s.Now())
	grant, _, _ := s.SignIns.Lookup(key, s.Now())
	if cluster, _ := s.backend.Current(); !redeemed || !s.honors(cluster, grant) {
		s.failed(r)
		return nil, &api.Error{Status: http.StatusForbidden, Message: "this link has been used or has expired", Hint: "run supervisord ui to get a new link"}
	}
	// The audit trail records the sign-in under the session's name.
	c := callerOf(r)
	c.kind = kindSession
	c.name = grant.Name
	c.role = roleOf(grant)
	return api.SignedIn{Key: key, Expires: expires}, nil
}

// signOutAll ends this host's sessions first, which also works without a leader.
func (s *server) signOutAll(r *http.Request) (any, error) {
	s.SignIns.ForgetAll()
	return struct{}{}, s.proposeIfSupported(r, state.SignOutBrowsers{})
}

// signOut revokes the request's key. A token remains valid.
func (s *server) signOut(r *http.Request) (any, error) {
	s.SignIns.Forget(bearer(r))
	return struct{}{}, nil
}

// signedIn lets a browser check whether its key is still valid.
func (s *server) signedIn(*http.Request) (any, error) { return struct{}{}, nil }

// bearer returns the request's bearer token, or "" if there is none.
func bearer(r *http.Request) string {
	scheme, secret, _ := strings.Cut(r.Header.Get("Authorization"), " ")
	if !strings.EqualFold(scheme, "Bearer") {
		return ""
	}
	return secret
}
