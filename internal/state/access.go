package state

import (
	"errors"
	"fmt"
	"path"
	"regexp"
	"slices"
	"strings"
	"time"
)

// Access holds the API's credentials and audit trail.
type Access struct {
	// Tokens holds the API tokens by name.
	Tokens Table[APIToken] `json:"tokens,omitzero"`
	// SignOuts counts the SignOutBrowsers commands. A browser session is valid only
	// while the count is the same as when its link was created.
	SignOuts uint64 `json:"sign_outs,omitempty"`
	// Audit holds the audit trail in the order of its commits.
	Audit Table[AuditEntry] `json:"audit,omitzero"`
}

// setBack shifts the times after the cluster time was set back.
func (a Access) setBack(s shift) Access {
	if a.Tokens.Len() > 0 {
		a.Tokens = shifted(s, a.Tokens)
	}
	if a.Audit.Len() > 0 {
		a.Audit = shifted(s, a.Audit)
	}
	return a
}

// APIRole determines what the holder of an API token may do.
type APIRole string

// The roles of API tokens. Each includes the ones before it.
const (
	// APIRead may read the status and logs.
	APIRead APIRole = "read"
	// APIDeploy may also change the images of existing services.
	APIDeploy APIRole = "deploy"
	// APIAdmin may do everything.
	APIAdmin APIRole = "admin"
)

// APIRehearse may only rehearse the migrations of other images, and gets no container output.
// APIDeploy includes it.
const APIRehearse APIRole = "rehearse"

// APIToken is a named credential for the HTTP API.
type APIToken struct {
	Name string  `json:"name"`
	Role APIRole `json:"role"`
	// Hash is the SHA-256 of the token in hexadecimal. The token is not stored.
	Hash    string    `json:"hash"`
	By      string    `json:"by,omitempty"`
	Created time.Time `json:"created"`
	Expires time.Time `json:"expires"`
	// Projects limits the token to the side projects that match one of these comma-separated patterns. It
	// is empty for a token of the entire cluster.
	Projects string `json:"projects,omitempty"`
}

// Allows reports whether the token may be used with a project. The main project is "".
func (t APIToken) Allows(project string) bool {
	matches := func(pattern string) bool {
		ok, err := path.Match(pattern, project)
		return ok && err == nil
	}
	return t.Projects == "" || (project != "" && slices.ContainsFunc(strings.Split(t.Projects, ","), matches))
}

var projectPatterns = regexp.MustCompile(`^[a-z0-9*-]{1,40}(,[a-z0-9*-]{1,40}){0,19}$`)

// maxAPITokens limits the number of API tokens.
const maxAPITokens = 200

var apiTokenName = regexp.MustCompile(`^[a-zA-Z0-9][a-zA-Z0-9._-]{0,62}$`)

// AddAPIToken adds an API token that is valid for TTL. It replaces an expired token of
// the same name.
type AddAPIToken struct {
	Name string        `json:"name"`
	Role APIRole       `json:"role"`
	Hash string        `json:"hash"`
	TTL  time.Duration `json:"ttl"`
	By   string        `json:"by,omitempty"`
	// Projects is as in APIToken.
	Projects string `json:"projects,omitempty"`
}

// Validate returns an error if the command is invalid in any state.
func (cmd AddAPIToken) Validate() error {
	switch {
	case !apiTokenName.MatchString(cmd.Name):
		return fmt.Errorf("name %q: expected up to 63 letters, digits, dots, hyphens and underscores, starting with a letter or digit", cmd.Name)
	case !slices.Contains([]APIRole{APIRead, APIRehearse, APIDeploy, APIAdmin}, cmd.Role):
		return fmt.Errorf("role %q: expected read, rehearse, deploy or admin", cmd.Role)
	case cmd.Projects != "" && !projectPatterns.MatchString(cmd.Projects):
		return fmt.Errorf("projects %q: expected up to 20 names of lowercase letters, digits, hyphens and *, "+
			"separated by commas without spaces", cmd.Projects)
	case cmd.Projects != "" && cmd.Role == APIAdmin:
		return errors.New("an admin token cannot be limited to projects; use the deploy role")
	case cmd.Projects != "" && cmd.Role == APIRehearse:
		return errors.New("a rehearse token cannot be limited to projects; the deploy role can rehearse in its projects")
	case cmd.Hash == "" || cmd.TTL <= 0:
		return fmt.Errorf("token %s requires a hash and a lifetime", cmd.Name)
	}
	return nil
}

func (cmd AddAPIToken) apply(ch *change) error {
	if err := cmd.Validate(); err != nil {
		return refuse("%v", err)
	}
	old, exists := ch.Access.Tokens.Get(cmd.Name)
	switch {
	case exists && ch.now.Before(old.Expires):
		return refuse("an API token named %s already exists; revoke it or choose another name", cmd.Name)
	case !exists && ch.Access.Tokens.Len() >= maxAPITokens:
		return refuse("there are already %d API tokens; revoke those that are unused or expired", maxAPITokens)
	}
	t := APIToken{Name: cmd.Name, Role: cmd.Role, Hash: cmd.Hash, By: cmd.By, Created: ch.now, Expires: ch.now.Add(cmd.TTL)}
	t.Projects = cmd.Projects
	ch.Access.Tokens = ch.Access.Tokens.Put(t.Name, t)
	return nil
}

// RevokeAPIToken removes an API token.
type RevokeAPIToken struct {
	Name string `json:"name"`
}

func (cmd RevokeAPIToken) apply(ch *change) error {
	if _, ok := ch.Access.Tokens.Get(cmd.Name); !ok {
		return refuse("API token %q not found", cmd.Name)
	}
	ch.Access.Tokens = ch.Access.Tokens.Delete(cmd.Name)
	return nil
}

// SignOutBrowsers ends the browser sessions on all hosts.
type SignOutBrowsers struct{}

func (SignOutBrowsers) apply(ch *change) error {
	ch.Access.SignOuts++
	return nil
}

// AuditEntry records one request for a change.
type AuditEntry struct {
	// ID is random. It identifies an entry that is proposed twice.
	ID string    `json:"id"`
	At time.Time `json:"at"`
	// Who is the authenticated identity, and From is where it connected from. Host
	// served the request.
	Who  string `json:"who"`
	From string `json:"from"`
	Host string `json:"host"`
	// Action is the method and path. Detail has the request's main parameters.
	Action string `json:"action"`
	Detail string `json:"detail,omitempty"`
	// Status is the HTTP status of the response.
	Status int `json:"status"`
}

// MaxAuditEntries is the number of audit entries that the state retains.
const MaxAuditEntries = 5000

// RecordAudit adds entries to the audit trail. Adding an entry again changes nothing.
type RecordAudit struct {
	Entries []AuditEntry `json:"entries"`
}

func (cmd RecordAudit) apply(ch *change) error {
	trail := ch.Access.Audit
	recorded := make(map[string]bool, trail.Len())
	for e := range trail.Values() {
		recorded[e.ID] = true
	}
	for n, e := range cmd.Entries {
		if !recorded[e.ID] {
			trail = trail.Put(fmt.Sprintf("%016x %04x %s", ch.index, n, e.ID), e)
		}
	}
	for trail.Len() > MaxAuditEntries {
		trail = trail.Delete(oldestOfBusiest(trail))
	}
	ch.Access.Audit = trail
	return nil
}

// oldestOfBusiest returns the key of the oldest entry of the identity that has the most
// entries. Dropping that entry keeps one identity from flushing out the others.
func oldestOfBusiest(trail Table[AuditEntry]) string {
	counts := map[string]int{}
	oldest := map[string]string{}
	busiest := ""
	for key, e := range trail.All() {
		if counts[e.Who]++; counts[e.Who] == 1 {
			oldest[e.Who] = key
		}
		if counts[e.Who] > counts[busiest] {
			busiest = e.Who
		}
	}
	return oldest[busiest]
}
