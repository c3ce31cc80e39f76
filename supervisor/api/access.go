package api

import (
	"cmp"
	"context"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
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
	return a.Client.get[Identity](ctx, "v1/whoami", nil)
}

// Tokens lists the API tokens without their secrets.
func (a Access) Tokens(ctx context.Context) (AccessTokens, error) {
	return a.Client.get[AccessTokens](ctx, "v1/api-tokens", nil)
}

// CreateToken creates an API token and returns it with its secret.
func (a Access) CreateToken(ctx context.Context, t CreateAccessToken) (AccessToken, error) {
	return a.Client.send[AccessToken](ctx, http.MethodPost, "v1/api-tokens", t)
}

// RevokeToken revokes an API token and returns the remaining tokens.
func (a Access) RevokeToken(ctx context.Context, name string) (AccessTokens, error) {
	return a.Client.send[AccessTokens](ctx, http.MethodDelete, "v1/api-tokens/"+url.PathEscape(name), struct{}{})
}

// SignOutBrowsers ends all browser sessions on all hosts.
func (a Access) SignOutBrowsers(ctx context.Context) error {
	_, err := a.Client.send[struct{}](ctx, http.MethodDelete, "v1/sign-ins", struct{}{})
	return err
}

// Audit is the response to GET /v1/audit.
type Audit struct {
	// Entries lists the newest matching entries, oldest first.
	Entries []state.AuditEntry `json:"entries"`
	// Stale is set if this host cannot reach the cluster, so entries may be missing.
	Stale bool `json:"stale,omitempty"`
}

// AuditQuery selects audit entries. The zero value selects the newest 100.
type AuditQuery struct {
	// Who selects the entries of one identity, or of the API token with that name.
	Who   string
	Since time.Time
	Limit int
}

// GetAudit returns entries of the cluster's audit trail.
func GetAudit(ctx context.Context, c *Client, q AuditQuery) (Audit, error) {
	values := url.Values{"who": {q.Who}, "limit": {strconv.Itoa(cmp.Or(q.Limit, exchange.DefaultAuditEntries))}}
	if !q.Since.IsZero() {
		values.Set("since", q.Since.UTC().Format(time.RFC3339Nano))
	}
	return c.get[Audit](ctx, "v1/audit", values)
}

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

// SignInCodeFrom requests a browser sign-in code from the daemon.
func SignInCodeFrom(ctx context.Context, c *Client) (SignInCode, error) {
	return c.send[SignInCode](ctx, http.MethodPost, "v1/sign-in/code", struct{}{})
}
