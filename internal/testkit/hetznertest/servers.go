package hetznertest

import (
	"cmp"
	"encoding/json"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Order is a request to create a server.
type Order struct {
	Name      string            `json:"name"`
	Type      string            `json:"server_type"`
	Location  string            `json:"location"`
	Image     string            `json:"image"`
	UserData  string            `json:"user_data"`
	Labels    map[string]string `json:"labels"`
	Networks  []int             `json:"networks"`
	SSHKeys   []int             `json:"ssh_keys"`
	Firewalls []Firewall        `json:"firewalls"`
}

// Firewall refers to a firewall.
type Firewall struct {
	ID int `json:"firewall"`
}

// Server is a server in the project.
type Server struct {
	Order
	// Protected prevents deletion.
	Protected bool

	id   int
	last action
	// created and ended bound the time that is billed, unless the creation has failed. ended is zero until the deletion.
	created, ended time.Time
	unbilled       bool
}

// Add adds a running server.
func (c *Cloud) Add(s Server) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.add(&s)
}

func (c *Cloud) add(s *Server) {
	c.lastID++
	s.id, s.created = c.lastID, time.Now()
	c.servers = append(c.servers, s)
}

// Servers returns the servers that exist, oldest first.
func (c *Cloud) Servers() []Server {
	c.mu.Lock()
	defer c.mu.Unlock()
	var all []Server
	for _, s := range c.servers {
		all = append(all, *s)
	}
	return all
}

// BilledHours returns the hours that Hetzner would charge so far. A server whose creation has finished costs
// every started hour until its deletion, even if it is off.
func (c *Cloud) BilledHours() (hours int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, s := range slices.Concat(c.deleted, c.servers) {
		if age := cmp.Or(s.ended, time.Now()).Sub(s.created); !s.unbilled {
			hours += max(1, int((age+time.Hour-1)/time.Hour))
		}
	}
	return hours
}

// Remove deletes a server as another client of the project would.
func (c *Cloud) Remove(name string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if at := slices.IndexFunc(c.servers, func(s *Server) bool { return s.Name == name }); at >= 0 {
		c.remove(at)
	}
}

func (c *Cloud) remove(at int) {
	c.servers[at].ended = time.Now()
	c.deleted = append(c.deleted, c.servers[at])
	c.servers = slices.Delete(c.servers, at, at+1)
}

func (s *Server) json() object {
	status := "running"
	if s.last.running() {
		status = "initializing"
	}
	return object{"id": s.id, "name": s.Name, "status": status, "labels": s.Labels, "created": s.created.UTC().Format(time.RFC3339)}
}

// list supports only label selectors of the form KEY=VALUE.
func (c *Cloud) list(r *http.Request) response {
	key, value, _ := strings.Cut(r.URL.Query().Get("label_selector"), "=")
	if key != "" && (value == "" || !validLabel(key, value)) {
		return invalid("label_selector")
	}
	var found []object
	for _, s := range c.servers {
		if matchesName(r, s.Name) && s.Labels[key] == value && (key == "" || time.Since(s.created) >= c.ListLag) {
			found = append(found, s.json())
		}
	}
	return page(r, "servers", found)
}

func (c *Cloud) create(r *http.Request) response {
	s := &Server{}
	decoder := json.NewDecoder(r.Body)
	decoder.DisallowUnknownFields()
	if err := decoder.Decode(&s.Order); err != nil {
		return failure(http.StatusBadRequest, "json_error", err.Error())
	}
	switch field := s.invalidField(); {
	case field != "":
		return invalid(field)
	case c.Limit > 0 && len(c.servers) >= c.Limit:
		return failure(http.StatusForbidden, "resource_limit_exceeded", "too many servers")
	case slices.ContainsFunc(c.servers, func(other *Server) bool { return other.Name == s.Name }):
		return failure(http.StatusConflict, "uniqueness_error", "the name is in use")
	case s.Location == "sin" && len(s.Networks) > 0:
		return failure(http.StatusUnprocessableEntity, "no_subnet_available", "the network has no subnet in this zone")
	case slices.Contains(c.SoldOut, s.Type+" "+s.Location):
		return failure(http.StatusPreconditionFailed, "resource_unavailable", "out of stock")
	}
	c.add(s)
	first := c.start("create_server", s).json()
	s.unbilled = s.last.fails
	next := []object{c.start("start_server", s).json()}
	for range s.Networks {
		next = append(next, c.start("attach_to_network", s).json())
	}
	body := object{"server": s.json(), "action": first, "next_actions": next}
	return response{status: http.StatusCreated, body: body, notify: c.OnCreate, server: *s}
}

var (
	hostname  = regexp.MustCompile(`(?i)^[a-z0-9]([a-z0-9.-]{0,61}[a-z0-9])?$`)
	labelPart = regexp.MustCompile(`(?i)^[a-z0-9]([\w.-]{0,61}[a-z0-9])?$`)
)

func validLabel(key, value string) bool {
	if prefix, name, found := strings.Cut(key, "/"); found && prefix != "hetzner.cloud" && hostname.MatchString(prefix) {
		key = name
	}
	return labelPart.MatchString(key) && (value == "" || labelPart.MatchString(value))
}

// invalidField returns the name of an invalid field, or "".
func (o Order) invalidField() string {
	for key, value := range o.Labels {
		if !validLabel(key, value) {
			return "labels"
		}
	}
	switch {
	case !hostname.MatchString(o.Name):
		return "name"
	case !slices.Contains([]string{"cx23", "cx33", "cpx32"}, o.Type):
		return "server_type"
	case !slices.Contains([]string{"fsn1", "nbg1", "hel1", "sin"}, o.Location):
		return "location"
	case !slices.Contains([]string{"debian-12", "debian-13", "ubuntu-24.04", strconv.Itoa(SnapshotID)}, o.Image):
		return "image"
	case len(o.UserData) > 32<<10:
		return "user_data"
	case len(o.Networks) > 0 && !slices.Equal(o.Networks, []int{NetworkID}):
		return "networks"
	case len(o.SSHKeys) > 0 && !slices.Equal(o.SSHKeys, []int{SSHKeyID}):
		return "ssh_keys"
	case len(o.Firewalls) > 0 && !slices.Equal(o.Firewalls, []Firewall{{FirewallID}}) && !slices.Equal(o.Firewalls, []Firewall{{CreatedFirewallID}}):
		return "firewalls"
	}
	return ""
}

func (c *Cloud) delete(id string) response {
	at := slices.IndexFunc(c.servers, func(s *Server) bool { return strconv.Itoa(s.id) == id })
	if at < 0 {
		return notFound()
	}
	s := c.servers[at]
	switch {
	case s.Protected:
		return failure(http.StatusLocked, "protected", "the server is protected")
	case s.last.running():
		return failure(http.StatusLocked, "locked", "another action is running")
	}
	body := object{"action": c.start("delete_server", s).json()}
	// A server disappears when its deletion starts.
	if !s.last.fails {
		c.remove(at)
	}
	return response{body: body, notify: c.OnDelete, server: *s}
}
