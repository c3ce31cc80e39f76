package server

import (
	"net/http"
	"slices"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/supervisor/api"
)

func volumesOf(c state.Cluster) api.Volumes {
	all := api.Volumes{Volumes: []api.Volume{}}
	for s := range c.Storage.Values() {
		v := api.Volume{
			Name: s.Source, Type: s.Type, Anonymous: s.Anonymous, Service: s.Service, Host: s.Host, Target: s.Target,
			InUse: c.For(s.Service).InUse(s), Missing: s.Missing, Size: s.Size, Measured: s.Measured,
		}
		for b := range c.BackupsOf(s.Service) {
			if !b.Unavailable() && c.CapturedBy(s, b.Began) {
				v.Backup = b.ID
				v.BackupAt = b.Began
			}
		}
		all.Volumes = append(all.Volumes, v)
	}
	return all
}

// withCopies marks and adds the volumes of standbys, and adds the kept copies that the hosts report.
func (v view) withCopies(all api.Volumes) api.Volumes {
	for p := range v.Pairs.Values() {
		of := func(host string) int {
			return slices.IndexFunc(all.Volumes, func(o api.Volume) bool { return o.Service == p.Service && o.Host == host && o.Name == p.Origin.Source })
		}
		if at := of(p.Switch.From); at >= 0 && !all.Volumes[at].InUse && all.Volumes[at].Missing == "" {
			all.Volumes[at].Role = "former_primary"
		}
		if p.Standby.Stage == "" || p.Standby.Stage == state.StandbyAssigned {
			continue
		}
		if at := of(p.Standby.Host); at >= 0 && !all.Volumes[at].InUse {
			all.Volumes[at].Role = "standby"
		} else if primary := of(p.Primary); at < 0 && primary >= 0 {
			o := all.Volumes[primary]
			all.Volumes = append(all.Volumes, api.Volume{
				Name: o.Name, Type: o.Type, Anonymous: o.Anonymous, Service: p.Service, Host: p.Standby.Host, Target: o.Target, Role: "standby",
			})
		}
	}
	for h := range v.Hosts.Values() {
		for _, k := range v.local.Facts[h.Name].Disk.Kept {
			// The rows so far are the ones of the selected projects.
			if slices.ContainsFunc(all.Volumes, func(o api.Volume) bool { return o.Service == k.Service }) {
				all.Volumes = append(all.Volumes, api.Volume{
					Name: k.Volume, Type: "volume", Service: k.Service, Host: h.Name, Role: "kept", Size: k.Size, Measured: k.Measured,
				})
			}
		}
	}
	return all
}

func (s *server) volumes(r *http.Request) (any, error) {
	v := s.view(r)
	return v.withCopies(volumesOf(v.Cluster)), nil
}

func (s *server) forgetVolume(r *http.Request) (any, error) {
	var body api.ForgetVolume
	if err := readBody(r, &body); err != nil {
		return nil, err
	}
	v, err := volumesOf(s.view(r).Cluster).Find(body)
	if err != nil {
		return nil, err
	}
	if err := s.propose(r, state.ForgetStorage{Host: v.Host, Source: v.Name, By: body.By}); err != nil {
		return nil, err
	}
	return s.volumes(r)
}

// unconfirmed returns the response to a change that needs a confirmation.
func unconfirmed(e *state.UnconfirmedError) *api.Error {
	hint := "if this is intended, repeat the command with " + e.Flags()
	if e.Project != "" {
		hint = "to run both projects, add --project with a new name; to replace " + e.Project +
			", repeat the command with " + e.Flags()
	}
	return &api.Error{Status: http.StatusConflict, Message: e.Error(), Hint: "nothing was changed; " + hint}
}
