package api

import (
	"context"
	"net/http"
	"net/url"
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

// Identity is the response to GET /v1/whoami.
type Identity struct {
	// Name is the identity that changes are recorded under. It is omitted for an
	// anonymous caller.
	Name string `json:"name,omitempty"`
	// Role is "none", "read", "rehearse", "deploy" or "admin".
	Role string `json:"role"`
	// Kind is "anonymous", "socket", "token-file", "token" or "session".
	Kind    string    `json:"kind"`
	Expires time.Time `json:"expires,omitzero"`
	// RequireToken reports whether this caller needs a token for the status too.
	RequireToken bool `json:"require_token"`
	// Rejected is the reason why the credential that was sent does not work.
	Rejected string `json:"rejected,omitempty"`
	// Projects is as in CreateAccessToken.
	Projects string `json:"projects,omitempty"`
}

// AccessTokens is the response to GET /v1/api-tokens, sorted by name.
type AccessTokens struct {
	Tokens []AccessToken `json:"tokens"`
}

// AccessToken describes an API token.
type AccessToken struct {
	Name    string        `json:"name"`
	Role    state.APIRole `json:"role"`
	By      string        `json:"by,omitempty"`
	Created time.Time     `json:"created"`
	Expires time.Time     `json:"expires"`
	Expired bool          `json:"expired"`
	// Token is the secret. It is set only in the response that creates the token.
	Token string `json:"token,omitempty"`
	// Projects is as in CreateAccessToken.
	Projects string `json:"projects,omitempty"`
}

// CreateAccessToken is the body of POST /v1/api-tokens.
type CreateAccessToken struct {
	Name string        `json:"name"`
	Role state.APIRole `json:"role"`
	// TTLSeconds is the token's lifetime. The default is 90 days.
	TTLSeconds float64 `json:"ttl_seconds,omitempty"`
	// Projects limits the token to the side projects that match one of these comma-separated
	// patterns, such as "pr-*". It is omitted for a token of the entire cluster.
	Projects string `json:"projects,omitempty"`
}

// Access provides the client calls for API tokens and browser sessions.
type Access struct{ Client *Client }

// WhoAmI returns the identity and role under which the daemon serves the client.
func (a Access) WhoAmI(ctx context.Context) (Identity, error) {
	return get[Identity](ctx, a.Client, "v1/whoami", nil)
}

// Tokens lists the API tokens without their secrets.
func (a Access) Tokens(ctx context.Context) (AccessTokens, error) {
	return get[AccessTokens](ctx, a.Client, "v1/api-tokens", nil)
}

// CreateToken creates an API token and returns it with its secret.
func (a Access) CreateToken(ctx context.Context, t CreateAccessToken) (AccessToken, error) {
	return send[AccessToken](ctx, a.Client, http.MethodPost, "v1/api-tokens", t)
}

// RevokeToken revokes an API token and returns the remaining tokens.
func (a Access) RevokeToken(ctx context.Context, name string) (AccessTokens, error) {
	return send[AccessTokens](ctx, a.Client, http.MethodDelete, "v1/api-tokens/"+url.PathEscape(name), struct{}{})
}

// SignOutBrowsers ends all browser sessions on all hosts.
func (a Access) SignOutBrowsers(ctx context.Context) error {
	_, err := send[struct{}](ctx, a.Client, http.MethodDelete, "v1/sign-ins", struct{}{})
	return err
}
