// Package hetznertest is a mock of the parts of the Hetzner Cloud API that a host pool uses. It
// enforces the documented rules for tokens, the rate limit, paging, names, labels, user data,
// locks and deletion protection, and it keeps the bill. It shares no code with the client.
package hetznertest

import (
	"cmp"
	"encoding/json"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
)

// Token is the valid API token, unless Cloud.Token is set.
const Token = "mock0token1mock2token3mock4token5mock6token7mock8token9mock0toke"

// The project has the network "private" in the zone eu-central, the firewall "web", the SSH key "admin" and a snapshot.
const (
	NetworkID  = 11
	FirewallID = 12
	SSHKeyID   = 13
	SnapshotID = 14
	// CreatedFirewallID is the ID of the one firewall that a client can create. It must have no rules.
	CreatedFirewallID = 15
)

// Cloud is an http.Handler for one project, with the API under /v1. The zero value is ready to use.
// Its fields must not be changed during a request.
type Cloud struct {
	// Token replaces the valid token if it is set.
	Token string
	// ActionTime is the duration of every action.
	ActionTime time.Duration
	// NetworkRange is the range of the network's addresses. The default is 10.0.0.0/16.
	NetworkRange string
	// SoldOut lists the combinations that are out of stock, such as "cx33 fsn1".
	SoldOut []string
	// Limit is the maximum number of servers, or 0 for no limit.
	Limit int
	// ReadOnly restricts the token to GET requests.
	ReadOnly bool
	// FailAction is a command, such as create_server, whose next action fails.
	FailAction string
	// BrokenAction is a command whose actions always fail.
	BrokenAction string
	// ListLag is the age at which a server appears in lists by label. Hetzner has no such lag, but EC2 does.
	ListLag time.Duration
	// OnCreate and OnDelete are called after a request is accepted and before its response is sent.
	// They may be nil.
	OnCreate, OnDelete func(Server)

	mu      sync.Mutex
	servers []*Server
	// deleted holds the servers that are gone.
	deleted []*Server
	lastID  int
	// firewall is the name of the created firewall, or "".
	firewall string
	actions  []action
	// recovered is when the full rate limit is available again. Each request adds a second.
	recovered time.Time
}

// object is a JSON object.
type object = map[string]any

type response struct {
	status int
	body   object
	// notify is called with server if it is not nil.
	notify func(Server)
	server Server
}

func failure(status int, code, message string) response {
	return response{status: status, body: object{"error": object{"code": code, "message": message, "details": object{}}}}
}

func invalid(field string) response {
	return failure(http.StatusUnprocessableEntity, "invalid_input", "invalid "+field)
}

func notFound() response { return failure(http.StatusNotFound, "not_found", "no such resource") }

// Throttle uses up the rate limit, so that it starts to recover after d.
func (c *Cloud) Throttle(d time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.recovered = time.Now().Add(time.Hour + d)
}

// ServeHTTP implements http.Handler.
func (c *Cloud) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	result := c.respond(w.Header(), r)
	if result.notify != nil {
		result.notify(result.server)
	}
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(cmp.Or(result.status, http.StatusOK))
	// Tests kill clients during requests.
	_ = json.NewEncoder(w).Encode(result.body)
}

func (c *Cloud) respond(header http.Header, r *http.Request) response {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case !c.allow(header):
		return failure(http.StatusTooManyRequests, "rate_limit_exceeded", "too many requests")
	case r.Header.Get("Authorization") != "Bearer "+cmp.Or(c.Token, Token):
		return failure(http.StatusUnauthorized, "unauthorized", "unknown token")
	case c.ReadOnly && r.Method != http.MethodGet:
		return failure(http.StatusForbidden, "forbidden", "the token is read-only")
	}
	kind, id, _ := strings.Cut(strings.TrimPrefix(r.URL.Path, "/v1/"), "/")
	switch r.Method + " " + kind {
	case "GET servers":
		return c.list(r)
	case "POST servers":
		return c.create(r)
	case "DELETE servers":
		return c.delete(id)
	case "GET actions":
		return c.listActions(r)
	case "GET networks":
		return c.network(r, id)
	case "GET locations":
		return listLocations(r)
	case "POST firewalls":
		return c.createFirewall(r)
	case "GET firewalls":
		if c.firewall != "" && r.URL.Query().Get("name") == c.firewall {
			return resource{"firewall", CreatedFirewallID, c.firewall}.get(r, id)
		}
		return resource{"firewall", FirewallID, "web"}.get(r, id)
	case "GET ssh_keys":
		return resource{"ssh_key", SSHKeyID, "admin"}.get(r, id)
	}
	return notFound()
}

func (c *Cloud) createFirewall(r *http.Request) response {
	var order struct {
		Name  string   `json:"name"`
		Rules []object `json:"rules"`
	}
	switch err := json.NewDecoder(r.Body).Decode(&order); {
	case err != nil || order.Name == "" || len(order.Rules) > 0:
		return invalid("firewall")
	case c.firewall != "":
		return failure(http.StatusConflict, "uniqueness_error", "the name is already used")
	}
	c.firewall = order.Name
	return response{status: http.StatusCreated, body: object{"firewall": object{"id": CreatedFirewallID, "name": order.Name}}}
}

// allow counts a request against the limit of 3,600 per hour.
func (c *Cloud) allow(header http.Header) bool {
	used := max(time.Until(c.recovered), 0) + time.Second
	if used <= time.Hour {
		c.recovered = time.Now().Add(used)
	}
	header.Set("RateLimit-Limit", "3600")
	header.Set("RateLimit-Remaining", strconv.Itoa(int(max(time.Hour-used, 0).Seconds())))
	header.Set("RateLimit-Reset", strconv.FormatInt(c.recovered.Unix(), 10))
	return used <= time.Hour
}

// resource is the project's only resource of a kind.
type resource struct {
	kind string
	id   int
	name string
}

func (x resource) get(r *http.Request, id string) response {
	body := object{"id": x.id, "name": x.name}
	switch {
	case id == strconv.Itoa(x.id):
		return response{body: object{x.kind: body}}
	case id != "":
		return notFound()
	case matchesName(r, x.name):
		return page(r, x.kind+"s", []object{body})
	}
	return page(r, x.kind+"s", nil)
}

func matchesName(r *http.Request, name string) bool {
	return cmp.Or(r.URL.Query().Get("name"), name) == name
}

// page returns the requested part of a list. A page has 25 items by default, and at most 50.
func page(r *http.Request, key string, all []object) response {
	number, err := strconv.Atoi(cmp.Or(r.URL.Query().Get("page"), "1"))
	if err != nil || number < 1 {
		return invalid("page")
	}
	size, err := strconv.Atoi(cmp.Or(r.URL.Query().Get("per_page"), "25"))
	if err != nil || size < 1 {
		return invalid("per_page")
	}
	size = min(size, 50)
	pagination := object{"page": number, "per_page": size, "next_page": nil, "total_entries": len(all)}
	if number*size < len(all) {
		pagination["next_page"] = number + 1
	}
	items := append([]object{}, all[min((number-1)*size, len(all)):min(number*size, len(all))]...)
	return response{body: object{key: items, "meta": object{"pagination": pagination}}}
}

type action struct {
	id      int
	command string
	end     time.Time
	fails   bool
}

// start starts an action, which locks the server.
func (c *Cloud) start(command string, s *Server) action {
	a := action{id: len(c.actions) + 1, command: command, end: time.Now().Add(c.ActionTime)}
	a.fails = command == c.FailAction || command == c.BrokenAction
	if command == c.FailAction {
		c.FailAction = ""
	}
	c.actions, s.last = append(c.actions, a), a
	return a
}

func (a action) running() bool { return time.Now().Before(a.end) }

func (a action) json() object {
	body := object{"id": a.id, "command": a.command, "status": "success"}
	switch {
	case a.running():
		body["status"] = "running"
	case a.fails:
		body["status"], body["error"] = "error", object{"code": "action_failed", "message": a.command + " failed"}
	}
	return body
}

func (c *Cloud) listActions(r *http.Request) response {
	ids := r.URL.Query()["id"]
	if len(ids) == 0 {
		return failure(http.StatusGone, "deprecated_api_endpoint", "actions can be listed only by ID")
	}
	var found []object
	for _, a := range c.actions {
		if slices.Contains(ids, strconv.Itoa(a.id)) {
			found = append(found, a.json())
		}
	}
	return page(r, "actions", found)
}
