package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/supervisor/api"
)

// host returns the current status of a host.
func (v view) host(h state.Host) api.Host {
	out := api.Host{
		Name: h.Name, Address: h.Address, Peer: h.Peer, Labels: h.Labels, CPUs: h.CPUs, Memory: h.Memory, Version: h.Version,
		Leader: (v.local.Raft.IsLeader && h.Name == v.local.Host) || h.Name == v.local.Raft.Leader,
		Role:   api.RoleNone, State: api.HostReady, RejectedSites: h.RejectedSites, SpecError: h.SpecError, Usage: v.usage(h),
		Public: slices.Contains(v.Publication.Confirmed, h.Name), Pool: v.InPool(h.Name),
		OutdatedHelpers: v.local.Facts[h.Name].OutdatedHelpers,
	}
	system := v.local.Facts[h.Name].System
	out.Kernel, out.Docker, out.RebootDue, out.Maintenance = system.Kernel, system.Docker, system.RebootDue, v.maintenancePhase(h)
	for _, m := range v.local.Members {
		if m.Server == h.Server {
			out.Role = api.RoleNonVoter
			if m.Voter {
				out.Role = api.RoleVoter
			}
		}
	}
	if out.Leader {
		out.Role = api.RoleLeader
	}
	switch {
	case h.IsLost():
		out.State = api.HostLost
		out.LostSince = h.Lost
	case h.Draining:
		out.State = api.HostDraining
	}
	for _, i := range v.OnHost(h.Name) {
		out.Instances++
		countPhase(&out.Phases, v.phaseOf(i))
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
	return &api.Error{Status: http.StatusNotFound, Message: fmt.Sprintf("host %q not found", name), Hint: "run supervisord hosts to list the hosts"}
}

func (s *server) oneHost(r *http.Request) (any, error) {
	v := s.view(r)
	h, ok := v.Hosts.Get(r.PathValue("name"))
	if !ok {
		return nil, noHost(r.PathValue("name"))
	}
	return v.withDrain(v.host(h)), nil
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
		return nil, &api.Error{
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
		case stands == api.HostReady:
			return state.DrainHost{Name: name, Permanent: permanent}, nil
		default:
			others = append(others, h.Name+" is "+stands)
		}
	}
	if len(others) == 0 {
		return nil, &api.Error{
			Status:  http.StatusConflict,
			Message: name + " is the only host, so its instances have nowhere to move",
			Hint:    "to stop supervisord and leave everything running: systemctl stop supervisord",
		}
	}
	slices.Sort(others)
	return nil, &api.Error{
		Status:  http.StatusConflict,
		Message: fmt.Sprintf("no other host can take the instances of %s: %s", name, strings.Join(others, ", ")),
		Hint:    "run supervisord hosts to see their status",
	}
}

func resumeHost(_ *http.Request, _ view, name string) (state.Command, error) {
	return state.DrainHost{Name: name, Off: true}, nil
}

func removeHost(r *http.Request, v view, name string) (state.Command, error) {
	var body api.RemoveHost
	if err := readBody(r, &body); err != nil {
		return nil, err
	}
	err := v.checkQuorumWithout(name)
	if err == nil && !body.AbandonData {
		err = v.unfiltered().checkBackupsWithout(name)
	}
	return state.RemoveHost{Name: name, Force: body.Force, AbandonData: body.AbandonData}, err
}

// checkBackupsWithout returns an error if a live host has the only backups of a service whose data is elsewhere.
func (v view) checkBackupsWithout(name string) error {
	if h, known := v.Hosts.Get(name); !known || h.IsLost() {
		return nil
	}
	var stranded []string
	for _, service := range v.BackedUp() {
		// The state itself keeps a host that has a service's data.
		if home, _ := v.Homes.Get(service); home.Host == name || v.InPreview(service) {
			continue
		}
		var here, elsewhere bool
		for b := range v.BackupsOf(service) {
			if b.Damaged != "" {
				continue
			}
			here = here || b.ReadableOn(name)
			for other := range v.Hosts.Values() {
				elsewhere = elsewhere || (other.Name != name && !other.IsLost() && b.ReadableOn(other.Name))
			}
		}
		if here && !elsewhere {
			stranded = append(stranded, service)
		}
	}
	if len(stranded) == 0 {
		return nil
	}
	return &api.Error{
		Status:  http.StatusConflict,
		Message: fmt.Sprintf("host %s has the only backups of %s", name, strings.Join(stranded, ", ")),
		Hint:    "run supervisord backup now for each, and copy the older backups that you need; or give them up with hosts remove --abandon-data",
	}
}

// checkQuorumWithout returns an error if a host's vote is needed because other voters are lost.
func (v view) checkQuorumWithout(name string) error {
	var lost []string
	others := 0
	votes := false
	for h := range v.Hosts.Values() {
		switch role := v.host(h).Role; {
		case role != api.RoleVoter && role != api.RoleLeader:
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
	return &api.Error{
		Status:  http.StatusConflict,
		Message: fmt.Sprintf("without %s, the cluster would have no quorum, because these voters are lost: %s", name, strings.Join(lost, ", ")),
		Hint:    "first bring them back, or remove them with supervisord hosts remove HOST",
	}
}

func (s *server) tokens(r *http.Request) (any, error) {
	v := s.view(r)
	body := api.Tokens{Tokens: []api.Token{}}
	for t := range v.Tokens.Values() {
		body.Tokens = append(body.Tokens, api.Token{
			ID: t.ID, Created: t.Created, Expires: t.Expires, Expired: !v.now.Before(t.Expires), Hosts: t.Hosts, Joined: len(t.Servers),
		})
	}
	return body, nil
}

const (
	defaultTokenTTL  = 24 * time.Hour
	shortestTokenTTL = time.Minute
	longestTokenTTL  = 30 * 24 * time.Hour
	mostTokenHosts   = 100
)

func (s *server) createToken(r *http.Request) (any, error) {
	var body api.CreateToken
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
	case errors.Is(err, api.ErrClosedCluster):
		return nil, &api.Error{Status: http.StatusConflict, Message: err.Error(), Hint: "run supervisord init to let other hosts join"}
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
		return nil, &api.Error{Status: http.StatusNotFound, Message: fmt.Sprintf("token %q not found", id), Hint: "run supervisord token list to list the tokens"}
	}
	if err := s.propose(r, state.RevokeToken{ID: id}); err != nil {
		return nil, err
	}
	s.Log.InfoContext(r.Context(), "token revocation requested", "id", id)
	return s.tokens(r)
}

func (s *server) certificates(r *http.Request) (any, error) {
	v := s.view(r)
	body := api.HostCertificates{Certificates: []api.HostCertificate{}}
	for c := range v.HostCertificates.Values() {
		if v.now.Before(c.Expires) {
			_, member := v.HostOfServer(c.Server)
			body.Certificates = append(body.Certificates, api.HostCertificate{HostCertificate: c, Member: member})
		}
	}
	slices.SortFunc(body.Certificates, func(a, b api.HostCertificate) int {
		return cmp.Or(cmp.Compare(a.Host, b.Host), a.Issued.Compare(b.Issued), cmp.Compare(a.Serial, b.Serial))
	})
	return body, nil
}

func (s *server) revokeCertificate(r *http.Request) (any, error) {
	serial := r.PathValue("serial")
	c, _ := s.backend.Current()
	if _, ok := c.HostCertificates.Get(serial); !ok {
		return nil, &api.Error{Status: http.StatusNotFound, Message: fmt.Sprintf("certificate %q not found", serial), Hint: "run supervisord hosts certs to list the certificates"}
	}
	if err := s.propose(r, state.RevokeHostCertificate{Serial: serial}); err != nil {
		return nil, err
	}
	s.Log.InfoContext(r.Context(), "host certificate revocation requested", "serial", serial)
	return s.certificates(r)
}

// HelperBackend manages this host's helper containers.
type HelperBackend interface {
	// RenewHelpers returns once the replacements have started.
	RenewHelpers(ctx context.Context) (api.HelperRenewal, error)
}

func (s *server) renewHelpers(r *http.Request) (any, error) {
	if s.backend.HelperBackend == nil {
		return api.HelperRenewal{}, nil
	}
	renewal, err := s.backend.RenewHelpers(r.Context())
	if err != nil {
		return nil, &api.Error{
			Status:  http.StatusServiceUnavailable,
			Message: "cannot replace the outdated helper containers: " + err.Error(),
			Hint:    "check Docker on this host, and try again",
		}
	}
	return renewal, nil
}
