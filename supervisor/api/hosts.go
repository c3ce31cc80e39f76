package api

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/state/stateformat"
)

// Roles of a host in the Raft cluster.
const (
	RoleLeader   = "leader"
	RoleVoter    = "voter"
	RoleNonVoter = "non-voter"
	// RoleNone means that the host is registered but has not joined the Raft
	// cluster.
	RoleNone = "none"
)

// States of a host.
const (
	HostReady    = "ready"
	HostDraining = "draining"
	HostLost     = "lost"
)

// host returns the current status of a host.
func (v view) host(h state.Host) Host {
	out := Host{
		Name: h.Name, Address: h.Address, Peer: h.Peer, Labels: h.Labels, CPUs: h.CPUs, Memory: h.Memory, Version: h.Version,
		Leader: (v.local.Raft.IsLeader && h.Name == v.local.Host) || h.Name == v.local.Raft.Leader,
		Role:   RoleNone, State: HostReady, RejectedSites: h.RejectedSites, SpecError: h.SpecError, Usage: v.usage(h),
		Public: slices.Contains(v.Publication.Confirmed, h.Name), Pool: v.InPool(h.Name),
		OutdatedHelpers: v.local.Facts[h.Name].OutdatedHelpers,
	}
	system := v.local.Facts[h.Name].System
	out.Kernel, out.Docker, out.RebootDue, out.Maintenance = system.Kernel, system.Docker, system.RebootDue, v.maintenancePhase(h)
	for _, m := range v.local.Members {
		if m.Server == h.Server {
			out.Role = RoleNonVoter
			if m.Voter {
				out.Role = RoleVoter
			}
		}
	}
	if out.Leader {
		out.Role = RoleLeader
	}
	switch {
	case h.IsLost():
		out.State = HostLost
		out.LostSince = h.Lost
	case h.Draining:
		out.State = HostDraining
	}
	for _, i := range v.OnHost(h.Name) {
		out.Instances++
		out.Phases.add(v.phaseOf(i))
		s, _ := v.ServiceOf(i)
		res := s.Container.Resources
		out.ReservedCPUs += max(res.CPUReservation, 0)
		if res.CPUReservation == 0 {
			out.ReservedCPUs += res.CPULimit
		}
		if res.MemoryReservation > 0 {
			out.ReservedMemory += res.MemoryReservation
		} else {
			out.ReservedMemory += res.MemoryLimit
		}
	}
	for home := range v.Homes.Values() {
		if home.Host == h.Name {
			out.Data = append(out.Data, home.Service)
		}
	}
	for name, s := range v.Services() {
		if !s.HasHome() && v.For(name).HostFor(s) == h.Name {
			out.Readers = append(out.Readers, name)
		}
	}
	if skew := v.local.Skew[h.Name]; skew.Abs() > state.MaxSkew {
		out.ClockAhead = skew.Seconds()
	}
	return out
}

func noHost(name string) error {
	return &Error{Status: http.StatusNotFound, Message: fmt.Sprintf("host %q not found", name), Hint: "run supervisord hosts to list the hosts"}
}

func (s *server) oneHost(r *http.Request) (any, error) {
	v := s.view(r)
	h, ok := v.Hosts.Get(r.PathValue("name"))
	if !ok {
		return nil, noHost(r.PathValue("name"))
	}
	return v.withDrain(v.host(h)), nil
}

// RemoveHost is the body of POST /v1/hosts/{name}/remove; see
// state.RemoveHost.
type RemoveHost struct {
	Force       bool `json:"force"`
	AbandonData bool `json:"abandon_data"`
}

// changeHost returns a handler that commits a command for a host and responds
// with the host's new status.
func (s *server) changeHost(make func(r *http.Request, v view, name string) (state.Command, error)) func(*http.Request) (any, error) {
	return func(r *http.Request) (any, error) {
		name := r.PathValue("name")
		v := s.view(r)
		before, ok := v.Hosts.Get(name)
		pooled := v.InPool(name)
		if !ok && !pooled {
			return nil, noHost(name)
		}
		cmd, err := make(r, v, name)
		if err != nil {
			return nil, err
		}
		if err := s.propose(r, cmd); err != nil {
			return nil, err
		}
		s.Log.InfoContext(r.Context(), "host change requested", "command", cmd)
		v = s.view(r)
		if now, still := v.Hosts.Get(name); still {
			before = now
		}
		// A machine can be removed although it is not a host.
		out := v.host(before)
		out.Name = name
		out.Pool = pooled
		return v.withDrain(out), nil
	}
}

// drainHost rejects the drain if no other host can take the instances. They
// would wait forever, while the host would accept no new instances.
func drainHost(r *http.Request, v view, name string) (state.Command, error) {
	permanent, err := boolParam(r, "permanent")
	if err != nil {
		return nil, err
	}
	if v.PoolSpec().HostPool != nil && !v.InPool(name) && len(v.PermanentHosts()) == 1 {
		return nil, &Error{
			Status:  http.StatusConflict,
			Message: name + " is the only permanent host; without it, the host pool's machines would never be deleted",
			Hint:    "add a permanent host, or remove x-supervisor.host_pool and wait until supervisord hosts lists no machines",
		}
	}
	var others []string
	for h := range v.Hosts.Values() {
		stands := v.host(h).State
		switch {
		case h.Name == name:
		case v.InPool(h.Name) && !v.InPool(name):
			// A pool host cannot run every service.
		case stands == HostReady:
			return state.DrainHost{Name: name, Permanent: permanent && v.Supports(stateformat.Maintenance)}, nil
		default:
			others = append(others, h.Name+" is "+stands)
		}
	}
	if len(others) == 0 {
		return nil, &Error{
			Status:  http.StatusConflict,
			Message: name + " is the only host, so its instances have nowhere to move",
			Hint:    "to stop supervisord and leave everything running: systemctl stop supervisord",
		}
	}
	slices.Sort(others)
	return nil, &Error{
		Status:  http.StatusConflict,
		Message: fmt.Sprintf("no other host can take the instances of %s: %s", name, strings.Join(others, ", ")),
		Hint:    "run supervisord hosts to see their status",
	}
}

func resumeHost(_ *http.Request, _ view, name string) (state.Command, error) {
	return state.DrainHost{Name: name, Off: true}, nil
}

func removeHost(r *http.Request, v view, name string) (state.Command, error) {
	var body RemoveHost
	if err := readBody(r, &body); err != nil {
		return nil, err
	}
	return state.RemoveHost{Name: name, Force: body.Force, AbandonData: body.AbandonData}, v.checkQuorumWithout(name)
}

// checkQuorumWithout returns an error if a host's vote is needed because other voters are lost.
func (v view) checkQuorumWithout(name string) error {
	var lost []string
	others := 0
	votes := false
	for h := range v.Hosts.Values() {
		switch role := v.host(h).Role; {
		case role != RoleVoter && role != RoleLeader:
		case h.Name == name:
			votes = !h.IsLost()
		case h.IsLost():
			lost = append(lost, h.Name)
		default:
			others++
		}
	}
	if !votes || len(lost) == 0 || others > len(lost) {
		return nil
	}
	return &Error{
		Status:  http.StatusConflict,
		Message: fmt.Sprintf("without %s, the cluster would have no quorum, because these voters are lost: %s", name, strings.Join(lost, ", ")),
		Hint:    "first bring them back, or remove them with supervisord hosts remove HOST",
	}
}

// Tokens is the response to GET /v1/tokens, sorted by ID.
type Tokens struct {
	Tokens []Token `json:"tokens"`
}

// Token describes a join token. Its secret is shown only when the token is
// created.
type Token struct {
	ID      string    `json:"id"`
	Created time.Time `json:"created"`
	Expires time.Time `json:"expires"`
	Expired bool      `json:"expired"`
	// Hosts is the number of hosts that may join with the token, or 0 for no
	// limit. If there is a limit, Joined is the number that have joined.
	Hosts  int `json:"hosts"`
	Joined int `json:"joined"`
}

func (s *server) tokens(r *http.Request) (any, error) {
	v := s.view(r)
	body := Tokens{Tokens: []Token{}}
	for t := range v.Tokens.Values() {
		body.Tokens = append(body.Tokens, Token{
			ID: t.ID, Created: t.Created, Expires: t.Expires, Expired: !v.now.Before(t.Expires), Hosts: t.Hosts, Joined: len(t.Servers),
		})
	}
	return body, nil
}

// CreateToken is the body of POST /v1/tokens. The response is a NewToken.
type CreateToken struct {
	// TTLSeconds is the token's lifetime. The default is one day.
	TTLSeconds float64 `json:"ttl_seconds"`
	// Hosts is the number of hosts that may join with the token. The default is
	// 1.
	Hosts int `json:"hosts"`
}

const (
	defaultTokenTTL  = 24 * time.Hour
	shortestTokenTTL = time.Minute
	longestTokenTTL  = 30 * 24 * time.Hour
	mostTokenHosts   = 100
)

func (s *server) createToken(r *http.Request) (any, error) {
	var body CreateToken
	if err := readBody(r, &body); err != nil {
		return nil, err
	}
	ttl := defaultTokenTTL
	if body.TTLSeconds != 0 {
		ttl = time.Duration(body.TTLSeconds * float64(time.Second))
	}
	if ttl < shortestTokenTTL || ttl > longestTokenTTL {
		return nil, invalid("body: ttl_seconds: must be between %.0f (1 minute) and %.0f (30 days)", shortestTokenTTL.Seconds(), longestTokenTTL.Seconds())
	}
	hosts := cmp.Or(body.Hosts, 1)
	if hosts < 1 || hosts > mostTokenHosts {
		return nil, invalid("body: hosts: must be between 1 and %d", mostTokenHosts)
	}
	t, err := s.backend.NewToken(r.Context(), ttl, hosts)
	switch {
	case errors.Is(err, ErrClosedCluster):
		return nil, &Error{Status: http.StatusConflict, Message: err.Error(), Hint: "run supervisord init to let other hosts join"}
	case err != nil:
		return nil, notCommitted(err)
	}
	s.Log.InfoContext(r.Context(), "join token requested", "id", t.ID, "expires", t.Expires)
	return t, nil
}

func (s *server) revokeToken(r *http.Request) (any, error) {
	id := r.PathValue("id")
	c, _ := s.backend.Current()
	if _, ok := c.Tokens.Get(id); !ok {
		return nil, &Error{Status: http.StatusNotFound, Message: fmt.Sprintf("token %q not found", id), Hint: "run supervisord token list to list the tokens"}
	}
	if err := s.propose(r, state.RevokeToken{ID: id}); err != nil {
		return nil, err
	}
	s.Log.InfoContext(r.Context(), "token revocation requested", "id", id)
	return s.tokens(r)
}

// HostCertificates is the response to GET /v1/host-certificates, sorted by
// host.
type HostCertificates struct {
	Certificates []HostCertificate `json:"certificates"`
}

// HostCertificate describes a certificate that authenticates a server to the
// other hosts.
type HostCertificate struct {
	state.HostCertificate
	// Member reports whether the server is a host in the cluster. If not, the
	// server received a certificate but never joined.
	Member bool `json:"member"`
}

func (s *server) certificates(r *http.Request) (any, error) {
	v := s.view(r)
	body := HostCertificates{Certificates: []HostCertificate{}}
	for c := range v.HostCertificates.Values() {
		if v.now.Before(c.Expires) {
			_, member := v.HostOfServer(c.Server)
			body.Certificates = append(body.Certificates, HostCertificate{c, member})
		}
	}
	slices.SortFunc(body.Certificates, func(a, b HostCertificate) int {
		return cmp.Or(cmp.Compare(a.Host, b.Host), a.Issued.Compare(b.Issued), cmp.Compare(a.Serial, b.Serial))
	})
	return body, nil
}

func (s *server) revokeCertificate(r *http.Request) (any, error) {
	serial := r.PathValue("serial")
	c, _ := s.backend.Current()
	if _, ok := c.HostCertificates.Get(serial); !ok {
		return nil, &Error{Status: http.StatusNotFound, Message: fmt.Sprintf("certificate %q not found", serial), Hint: "run supervisord hosts certs to list the certificates"}
	}
	if err := s.propose(r, state.RevokeHostCertificate{Serial: serial}); err != nil {
		return nil, err
	}
	s.Log.InfoContext(r.Context(), "host certificate revocation requested", "serial", serial)
	return s.certificates(r)
}
