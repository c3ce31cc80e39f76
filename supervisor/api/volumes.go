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

// Volumes lists the storage that services use or have used.
func (c *Client) Volumes(ctx context.Context) (Volumes, error) {
	return c.get[Volumes](ctx, "v1/volumes", nil)
}

// ForgetVolume removes the record of a volume, but not its data, and returns the
// remaining volumes.
func (c *Client) ForgetVolume(ctx context.Context, f ForgetVolume) (Volumes, error) {
	return c.send[Volumes](ctx, http.MethodPost, "v1/volumes/forget", f)
}
