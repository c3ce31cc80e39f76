package compose

import (
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
	"github.com/supervisord/supervisord/internal/state"
)

var (
	// exactHostname matches a name that is no wildcard, catch-all or IP address.
	exactHostname = regexp.MustCompile(`(?i)^([a-z0-9][a-z0-9_-]*\.)+[a-z][a-z0-9-]*$`)
	// imageID matches the names that Docker also looks up as the prefix of an image ID.
	imageID         = regexp.MustCompile(`^(sha256:)?[0-9a-f]+$`)
	noNewPrivileges = regexp.MustCompile(`^no-new-privileges([:=]true)?$`)
	safeTmpfsOption = regexp.MustCompile(`^(|ro|rw|exec|noexec|nosuid|nodev|noatime|(size|mode|uid|gid)=\w+)$`)
)

// restrictValues reports the values that the allowed keys must not have; see allowlist. It checks
// the spec rather than the file, so it does not depend on how a value was written.
func (p *parser) restrictValues() {
	for key, n := range p.spec.Networks {
		p.require(n.Driver == "" || n.Driver == "bridge", place{"networks", key, "driver"}, "bridge")
	}
	for key, v := range p.spec.Volumes {
		p.require(v.Driver == "" || v.Driver == "local", place{"volumes", key, "driver"}, "local")
	}
	for name, s := range p.spec.Services {
		at := place{"services", name}
		p.restrictContainer(at, s.Container)
		p.restrictFiles(at, s.Container)
		if in := s.Ingress; in != nil {
			p.require(!path.IsAbs(in.BasicAuth), at.child("x-ingress", "basic_auth"), "a relative path")
			for i, host := range in.Hosts {
				p.require(exactHostname.MatchString(host), at.child("x-ingress", "hosts", index(i)),
					"an exact name such as "+p.side.Name+".example.com")
			}
		}
	}
}

// require reports the value of a key unless allowed is set or the key is granted.
func (p *parser) require(allowed bool, at place, want string) {
	if allowed {
		return
	}
	// The limits of a key apply to everything below it.
	path, _ := p.allowlist.pathOf(at)
	path = strings.TrimSuffix(path, "."+anyName)
	switch {
	case !strings.Contains(path, "."):
		p.allowlist.deny(at, nil, "this value is ", want, "")
	case !p.allowlist.grants(path):
		p.allowlist.deny(at, nil, "this value is ", want, grantFor(path))
	}
}

func (p *parser) restrictContainer(at place, c state.Container) {
	p.restrictLabels(at, c.Labels)
	p.require(!imageID.MatchString(c.Image), at.child("image"), "a name with a tag, not an image ID")
	p.require(c.Logging == nil || slices.Contains([]string{"", "json-file", "local", "none"}, c.Logging.Driver),
		at.child("logging", "driver"), "json-file, local or none")
	for _, a := range c.Networks {
		// The keys that would make a network another project's have been checked.
		defined := slices.ContainsFunc(slices.Collect(maps.Values(p.spec.Networks)), func(n state.Network) bool { return n.Name == a.Network })
		own := (defined && a.Network != "host") || strings.HasPrefix(a.Network, p.side.Name+"_") || strings.HasPrefix(a.Network, types.ServicePrefix)
		p.require(own || a.Network == "none", at.child("network_mode"), "none or service:NAME")
	}
	for _, option := range c.SecurityOpt {
		p.require(noNewPrivileges.MatchString(option), at.child("security_opt"), "only no-new-privileges")
	}
	for _, u := range c.Ulimits {
		p.require(slices.Contains([]string{"core", "nofile", "nproc", "stack"}, u.Name), at.child("ulimits", u.Name),
			"core, nofile, nproc or stack")
	}
	for _, options := range c.Tmpfs {
		for option := range strings.SplitSeq(options, ",") {
			p.require(safeTmpfsOption.MatchString(option), at.child("tmpfs"), "options such as size, mode, uid and gid")
		}
	}
}

// restrictFiles allows only bind mounts of the revision's own copies. In a writable directory, a container
// could leave a setuid program, or a symbolic link for the next revision to mount.
func (p *parser) restrictFiles(at place, c state.Container) {
	for _, m := range c.Mounts {
		// Only Gather stores files. Parse assumes that the daemon will.
		copied := m.Copy.ID != "" || (m.ReadOnly && !p.usage.gathering && !p.side.Restricted)
		stored := copied && isIn(p.dir, path.Clean(m.Source))
		if m.Type == types.VolumeTypeBind && !stored && !p.grantsPath(m.Source) {
			p.allowlist.deny(at.child("volumes"), nil, "the mount at "+m.Target+" uses a host path, which is ",
				"a named volume, or a read-only mount of files that are sent from the project directory", "the path")
		}
	}
	for _, f := range c.Files {
		p.require(f.Mode&^0o777 == 0, at, "secrets and configs whose mode has no setuid, setgid or sticky bit")
	}
}

// restrictLabels rejects the labels by which supervisord and docker compose find their own resources.
func (p *parser) restrictLabels(at place, labels map[string]string) {
	for name := range labels {
		reserved := strings.HasPrefix(name, "io.supervisord.") || (p.side.Restricted && strings.HasPrefix(name, "com.docker."))
		if reserved {
			p.path(at.child("labels"), "a label is reserved", "no label that starts with io.supervisord. or com.docker.")
		}
	}
}
