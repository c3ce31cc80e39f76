package server

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
	"reflect"
	"regexp"
	"time"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/supervisor/api"
)

const (
	defaultAccessTTL = 90 * 24 * time.Hour
	longestAccessTTL = 10 * 365 * 24 * time.Hour
)

func (s *server) accessRoutes() []route {
	return []route{
		{pattern: "GET /v1/whoami", needs: needsNothing, scope: scopeCluster, summary: "Get the caller's name and role",
			response: api.Identity{}, answer: s.whoami},
		{pattern: "GET /v1/api-tokens", needs: needsAdmin, scope: scopeCluster, summary: "List API tokens",
			response: api.AccessTokens{}, answer: s.accessTokens},
		{pattern: "POST /v1/api-tokens", needs: needsAdmin, scope: scopeCluster, summary: "Create an API token",
			request: api.CreateAccessToken{}, response: api.AccessToken{}, answer: s.createAccessToken},
		{pattern: "DELETE /v1/api-tokens/{name}", needs: needsAdmin, scope: scopeCluster, summary: "Revoke an API token",
			response: api.AccessTokens{}, answer: s.revokeAccessToken},
		{pattern: "GET /v1/audit", needs: needsAdmin, scope: scopeCluster,
			summary: "List who changed what, when and from where",
			query: []param{
				{"who", paramString, "List only the entries of this user or API token"},
				{"since", paramTime, "Omit earlier entries"},
				{"limit", paramInt, "Maximum number of entries. The default is 100"},
			},
			response: api.Audit{}, answer: s.auditTrail},
		{pattern: "POST /v1/sign-in/code", needs: needsRead, scope: scopeCluster, projectToken: needsRead,
			summary:  "Create a single-use code that signs a browser in with the caller's role",
			response: api.SignInCode{}, answer: s.code},
		{pattern: "POST /v1/sign-in", needs: needsNothing, scope: scopeCluster,
			summary: "Exchange a sign-in code for a session key",
			request: api.SignIn{}, response: api.SignedIn{}, answer: s.signIn},
		{pattern: "GET /v1/sign-in", needs: needsRead, scope: scopeCluster, projectToken: needsRead,
			summary:  "Check that a session key is valid",
			response: struct{}{}, answer: s.signedIn},
		{pattern: "DELETE /v1/sign-in", needs: needsRead, scope: scopeCluster, projectToken: needsRead,
			summary:  "End the caller's session",
			response: struct{}{}, answer: s.signOut},
		{pattern: "DELETE /v1/sign-ins", needs: needsAdmin, scope: scopeCluster,
			summary:  "End all browser sessions on all hosts",
			response: struct{}{}, answer: s.signOutAll},
		{pattern: "GET /v1/openapi.json", needs: needsNothing, scope: scopeCluster, summary: "Get the OpenAPI document",
			response: struct{}{}, answer: s.openAPI},
	}
}

func (s *server) whoami(r *http.Request) (any, error) {
	c := s.authenticate(r)
	if errors.Is(c.denied, api.ErrUnavailable) {
		return nil, c.denied
	}
	id := api.Identity{
		Name: c.name, Role: string(c.role), Kind: c.kind, Expires: c.expires, RequireToken: s.requiresToken(r), Projects: c.projects,
	}
	if c.role == "" {
		id.Role = "none"
		if bearer(r) != "" {
			id.Rejected = c.denied.Error()
		}
	}
	return id, nil
}

func accessTokenOf(t state.APIToken, now time.Time) api.AccessToken {
	return api.AccessToken{
		Name: t.Name, Role: t.Role, By: t.By, Created: t.Created, Expires: t.Expires, Expired: !now.Before(t.Expires),
		Projects: t.Projects,
	}
}

func (s *server) accessTokens(*http.Request) (any, error) {
	c, _ := s.backend.Current()
	body := api.AccessTokens{Tokens: []api.AccessToken{}}
	for t := range c.Access.Tokens.Values() {
		body.Tokens = append(body.Tokens, accessTokenOf(t, s.Now()))
	}
	return body, nil
}

func (s *server) createAccessToken(r *http.Request) (any, error) {
	if err := notFromBrowser(r, "create API tokens"); err != nil {
		return nil, err
	}
	body := api.CreateAccessToken{TTLSeconds: defaultAccessTTL.Seconds()}
	if err := readBody(r, &body); err != nil {
		return nil, err
	}
	if body.TTLSeconds < time.Minute.Seconds() || body.TTLSeconds > longestAccessTTL.Seconds() {
		return nil, invalid("the lifetime of a token must be between 1 minute and 10 years")
	}
	secret := exchange.TokenPrefix + rand.Text()
	cmd := state.AddAPIToken{
		Name: body.Name, Role: body.Role, Hash: hashToken(secret),
		TTL: time.Duration(body.TTLSeconds * float64(time.Second)), By: callerOf(r).name,
		Projects: body.Projects,
	}
	if err := cmd.Validate(); err != nil {
		return nil, invalid("%v", err)
	}
	if err := s.proposeIfSupported(r, cmd); err != nil {
		return nil, err
	}
	c, _ := s.backend.Current()
	t, applied := c.Access.Tokens.Get(cmd.Name)
	if !applied || t.Hash != cmd.Hash {
		// This host has yet to apply the commit.
		t = state.APIToken{Name: cmd.Name, Role: cmd.Role, By: cmd.By, Created: s.Now(), Expires: s.Now().Add(cmd.TTL)}
		t.Projects = cmd.Projects
	}
	created := accessTokenOf(t, s.Now())
	created.Token = secret
	return created, nil
}

// proposeIfSupported is like propose, but rejects a command that some hosts do not support.
func (s *server) proposeIfSupported(r *http.Request, cmd state.Command) error {
	c, _ := s.backend.Current()
	if err := c.CanPropose(cmd); err != nil {
		return &api.Error{Status: http.StatusConflict, Message: err.Error(), Hint: "upgrade those hosts first"}
	}
	// The command may revoke the caller's own credential, which cancels the request.
	if err := s.backend.Propose(context.WithoutCancel(r.Context()), cmd); err != nil {
		return notCommitted(err)
	}
	return nil
}

func (s *server) revokeAccessToken(r *http.Request) (any, error) {
	name := r.PathValue("name")
	c, _ := s.backend.Current()
	if _, ok := c.Access.Tokens.Get(name); !ok && s.backend.Local().Connected {
		return nil, &api.Error{
			Status:  http.StatusNotFound,
			Message: fmt.Sprintf("API token %q not found", name),
			Hint:    "run supervisord api-token list to list the tokens",
		}
	}
	if err := s.proposeIfSupported(r, state.RevokeAPIToken{Name: name}); err != nil {
		return nil, err
	}
	return s.accessTokens(r)
}

// changesOnlyImages reports whether a deploy sets only the fields that the deploy role
// may set. Fields that are added to Deploy require the admin role until they are listed here.
func changesOnlyImages(d api.Deploy) bool {
	d.Images = nil
	d.Only = false
	d.Pull = false
	d.By = ""
	d.Canary = 0
	return reflect.ValueOf(d).IsZero()
}

// imageReference excludes the characters with which a name could interpolate a variable.
var imageReference = regexp.MustCompile(`^[a-zA-Z0-9\[][\w.:/@\[\]-]*$`)

// mayDeploy returns an error if the caller's role does not allow a deploy.
func (c *caller) mayDeploy(d api.Deploy) error {
	if c.has(needsAdmin) {
		return nil
	}
	if c.limited() && !projectTokenMaySend(d) {
		return c.outOfScope(needsClusterToken)
	}
	if !c.limited() && (!changesOnlyImages(d) || (len(d.Images) == 0 && !d.Pull)) {
		return &api.Error{
			Status:  http.StatusForbidden,
			Message: fmt.Sprintf("%s has the %s role, which can only change the images of existing services", c.name, c.role),
			Hint:    "use deploy --image SERVICE=IMAGE; sending a file, skipping backups and changing storage require the admin role",
		}
	}
	for service, image := range d.Images {
		if !imageReference.MatchString(image) {
			return invalid("image %q of %s is not an image reference", image, service)
		}
	}
	return nil
}
