package api

import (
	"context"
	"net/http"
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

// SignInCodeFrom requests a browser sign-in code from the daemon.
func SignInCodeFrom(ctx context.Context, c *Client) (SignInCode, error) {
	return send[SignInCode](ctx, c, http.MethodPost, "v1/sign-in/code", struct{}{})
}
