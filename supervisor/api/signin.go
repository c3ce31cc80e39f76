package api

import (
	"context"
	"net/http"
	"strings"
	"time"
)

// SignInCode is the response to POST /v1/sign-in/code. A browser can use the
// code to sign in once, before it expires.
type SignInCode struct {
	// Page is the URL of the web UI, such as "http://127.0.0.1:9370/".
	Page    string    `json:"page"`
	Code    string    `json:"code"`
	Expires time.Time `json:"expires"`
}

// SignIn is the body of POST /v1/sign-in.
type SignIn struct {
	Code string `json:"code"`
}

// SignedIn is the response to POST /v1/sign-in. The key is sent in the same way
// as the token, and is valid until it expires.
type SignedIn struct {
	Key     string    `json:"key"`
	Expires time.Time `json:"expires"`
}

func (s *server) accessRoutes() []route {
	return []route{
		{pattern: "POST /v1/sign-in/code", needs: needsRead, summary: "Create a single-use code that signs a browser in",
			response: SignInCode{}, answer: s.code},
		{pattern: "POST /v1/sign-in", needs: needsNothing, summary: "Exchange a sign-in code for a session key",
			request: SignIn{}, response: SignedIn{}, answer: s.signIn},
		{pattern: "GET /v1/sign-in", needs: needsRead, summary: "Check that a session key is valid",
			response: struct{}{}, answer: s.signedIn},
		{pattern: "DELETE /v1/sign-in", needs: needsRead, summary: "End the caller's session",
			response: struct{}{}, answer: s.signOut},
	}
}

func (s *server) code(*http.Request) (any, error) {
	if s.Page == "" {
		return nil, &Error{Status: http.StatusConflict, Message: "the web UI is disabled on this daemon", Hint: "start it with --listen 127.0.0.1:9370"}
	}
	code, expires := s.SignIns.Code(s.Now())
	return SignInCode{Page: s.Page, Code: code, Expires: expires}, nil
}

func (s *server) signIn(r *http.Request) (any, error) {
	if err := requireTLS(r, s.Trusted); err != nil {
		return nil, err
	}
	var body SignIn
	if err := readBody(r, &body); err != nil {
		return nil, err
	}
	key, expires, ok := s.SignIns.Redeem(body.Code, s.Now())
	if !ok {
		return nil, &Error{Status: http.StatusForbidden, Message: "this link has been used or has expired", Hint: "run supervisord ui to get a new link"}
	}
	return SignedIn{Key: key, Expires: expires}, nil
}

// signOut revokes the request's key. A token from a file remains valid.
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

// SignInCodeFrom requests a browser sign-in code from the daemon.
func SignInCodeFrom(ctx context.Context, c *Client) (SignInCode, error) {
	return send[SignInCode](ctx, c, http.MethodPost, "v1/sign-in/code", struct{}{})
}
