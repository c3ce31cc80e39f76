package api

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

// Volumes is the response to GET /v1/volumes and POST /v1/volumes/forget.
type Volumes struct {
	Volumes []Volume `json:"volumes"`
}

// Volume is a volume or host directory that a service uses or has used.
type Volume struct {
	// Name is the Docker volume's name or the directory's path.
	Name string `json:"name"`
	// Type is "volume" or "bind".
	Type string `json:"type"`
	// Anonymous is set if Docker generated the name.
	Anonymous bool   `json:"anonymous,omitempty"`
	Service   string `json:"service"`
	Host      string `json:"host"`
	// Target is the path inside the container.
	Target string `json:"target"`
	// InUse is set if the active revision mounts the volume on Host.
	InUse bool `json:"in_use"`
	// Role is "standby" for the data of a PostgreSQL standby, "former_primary" for the data of the primary that a standby
	// has replaced, and "kept" for earlier data that a restore or a new standby has set aside. It is omitted otherwise.
	Role string `json:"role,omitempty"`
	// Missing is "absent" or "empty" if the host did not find the data.
	Missing state.StorageFault `json:"missing,omitempty"`
	// Size is the disk usage in bytes at Measured. It is omitted if it is unknown.
	Size     *int64    `json:"size,omitempty"`
	Measured time.Time `json:"measured,omitzero"`
	// Backup is the ID of the service's newest backup from the time in which it
	// used the volume, and BackupAt is when that backup started.
	Backup   string    `json:"backup,omitempty"`
	BackupAt time.Time `json:"backup_at,omitzero"`
}

// ForgetVolume is the body of POST /v1/volumes/forget.
type ForgetVolume struct {
	// Name is the volume's name or the directory's path. The first 12 characters
	// are enough for an anonymous volume.
	Name string `json:"name"`
	// Host is required if several hosts have a volume of that name.
	Host string `json:"host,omitempty"`
	By   string `json:"by,omitempty"`
}

// ShortName returns the name, shortened to 12 characters for an anonymous volume.
func (v Volume) ShortName() string {
	const short = 12
	if v.Anonymous && len(v.Name) > short {
		return v.Name[:short]
	}
	return v.Name
}

func volumesOf(c state.Cluster) Volumes {
	all := Volumes{Volumes: []Volume{}}
	for s := range c.Storage.Values() {
		v := Volume{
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
func (all Volumes) withCopies(v view) Volumes {
	for p := range v.Pairs.Values() {
		of := func(host string) int {
			return slices.IndexFunc(all.Volumes, func(o Volume) bool { return o.Service == p.Service && o.Host == host && o.Name == p.Origin.Source })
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
			all.Volumes = append(all.Volumes, Volume{
				Name: o.Name, Type: o.Type, Anonymous: o.Anonymous, Service: p.Service, Host: p.Standby.Host, Target: o.Target, Role: "standby",
			})
		}
	}
	for h := range v.Hosts.Values() {
		for _, k := range v.local.Facts[h.Name].Disk.Kept {
			// The rows so far are the ones of the selected projects.
			if slices.ContainsFunc(all.Volumes, func(o Volume) bool { return o.Service == k.Service }) {
				all.Volumes = append(all.Volumes, Volume{
					Name: k.Volume, Type: "volume", Service: k.Service, Host: h.Name, Role: "kept", Size: k.Size, Measured: k.Measured,
				})
			}
		}
	}
	return all
}

// Find returns the volume that a request names. It finds a standby's volume only by its host.
func (all Volumes) Find(f ForgetVolume) (Volume, error) {
	var found Volume
	var hosts []string
	for _, v := range all.Volumes {
		nameMatches := f.Name == v.Name || f.Name == v.ShortName()
		hostMatches := f.Host == v.Host || (f.Host == "" && v.Role != "standby")
		if nameMatches && hostMatches {
			if !found.InUse {
				found = v
			}
			hosts = append(hosts, v.Host)
		}
	}
	slices.Sort(hosts)
	switch hosts = slices.Compact(hosts); len(hosts) {
	case 0:
		return found, &Error{Status: http.StatusNotFound, Message: fmt.Sprintf("volume %q not found", f.Name), Hint: "run supervisord volumes to list the volumes"}
	case 1:
		return found, nil
	}
	return found, &Error{Status: http.StatusBadRequest, Message: fmt.Sprintf("%s is recorded on %s", f.Name, strings.Join(hosts, " and ")), Hint: "choose one with --host"}
}

func (s *server) volumes(r *http.Request) (any, error) {
	v := s.view(r)
	return volumesOf(v.Cluster).withCopies(v), nil
}

func (s *server) forgetVolume(r *http.Request) (any, error) {
	var body ForgetVolume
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
func unconfirmed(e *state.UnconfirmedError) *Error {
	hint := "if this is intended, repeat the command with " + e.Flags()
	if e.Project != "" {
		hint = "to run both projects, add --project with a new name; to replace " + e.Project +
			", repeat the command with " + e.Flags()
	}
	return &Error{Status: http.StatusConflict, Message: e.Error(), Hint: "nothing was changed; " + hint}
}

// Volumes lists the storage that services use or have used.
func (c *Client) Volumes(ctx context.Context) (Volumes, error) {
	return get[Volumes](ctx, c, "v1/volumes", nil)
}

// ForgetVolume removes the record of a volume, but not its data, and returns the
// remaining volumes.
func (c *Client) ForgetVolume(ctx context.Context, f ForgetVolume) (Volumes, error) {
	return send[Volumes](ctx, c, http.MethodPost, "v1/volumes/forget", f)
}
