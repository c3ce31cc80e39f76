package state

import (
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/supervisord/supervisord/internal/state/stateformat"
)

// credential is a file with which the daemon logs in to an outside service.
type credential struct {
	// account identifies what the file gives access to. Files of the same account are interchangeable.
	account []string
	path    string
}

// credentials lists the files whose earlier contents may have been revoked. The backups' identity is not among
// them, because it belongs to the recipients of its revision. For the pool's token, see installEarlier.
func (s Spec) credentials() (all []credential) {
	add := func(path string, account ...string) { all = append(all, credential{account, path}) }
	addZone := func(purpose string, p DNSProvider) {
		switch {
		case p.RFC2136 != nil:
			add(p.RFC2136.KeyFile, purpose, "rfc2136", p.Zone(), p.RFC2136.Server, p.RFC2136.KeyName, p.RFC2136.Algorithm)
		case p.Cloudflare != nil:
			add(p.Cloudflare.TokenFile, purpose, "cloudflare", p.Zone())
		case p.Route53 != nil:
			add(p.Route53.CredentialsFile, purpose, "route53", p.Zone(), p.Route53.HostedZoneID)
		}
	}
	for _, service := range s.BackedUp() {
		for _, target := range s.BackupOf(service).To {
			if location, remote := strings.CutPrefix(target, "s3://"); remote {
				bucket, _, _ := strings.Cut(location, "/")
				add(s.Backup.S3Credentials, "s3", s.Backup.Store(), bucket)
			}
		}
	}
	if s.TLS != nil && s.TLS.DNS != nil {
		addZone("tls", DNSProvider{RFC2136: s.TLS.DNS.RFC2136, Cloudflare: s.TLS.DNS.Cloudflare, Route53: s.TLS.DNS.Route53})
	}
	if s.PublicAddress != nil {
		addZone("address", s.PublicAddress.DNSProvider)
	}
	for _, name := range slices.Sorted(maps.Keys(s.Notify.Receivers)) {
		r := s.Notify.Receivers[name]
		if r.URLFile != "" {
			// The earlier file may name another server, which must not get the newer token.
			continue
		}
		add(r.TokenFile, "token", name, string(r.Type), r.URL)
		add(r.SecretFile, "secret", name, string(r.Type), r.URL, r.Server, r.User)
	}
	return all
}

// storedAt returns the index in Inputs.Files of the file with an absolute path, or -1.
func (s Spec) storedAt(path string) int {
	in := s.Inputs.orZero()
	return slices.IndexFunc(in.Files, func(f InputFile) bool { return filepath.Join(in.Dir, f.Name) == filepath.Clean(path) })
}

// isOnlyForDaemon reports whether no container gets a copy of a stored file.
func (s Spec) isOnlyForDaemon(f InputFile) bool {
	path := filepath.Join(s.Inputs.Dir, f.Name)
	copies := func(m Mount) bool { return m.Copy.ID != "" && within(path, m.Source) }
	for _, service := range s.Services {
		if slices.ContainsFunc(service.Container.Mounts, copies) {
			return false
		}
	}
	return f.Kind == InputKey
}

// WithActiveCredentials returns the spec that a rollback to an earlier one installs. The daemon's credentials keep
// their active contents. The hash stays the same, so that the next rollback goes further back.
func (c Cluster) WithActiveCredentials(earlier Spec) Spec {
	if earlier.Inputs == nil || !c.Supports(stateformat.Avoidance) {
		return earlier
	}
	active := c.Spec.credentials()
	for _, old := range earlier.credentials() {
		same := slices.IndexFunc(active, func(k credential) bool { return slices.Equal(k.account, old.account) })
		if same < 0 {
			continue
		}
		from := c.Spec.storedAt(active[same].path)
		to := earlier.storedAt(old.path)
		if to >= 0 && earlier.isOnlyForDaemon(earlier.Inputs.Files[to]) {
			earlier.Inputs = earlier.Inputs.withContentOf(to, c.Spec.Inputs, from)
		}
	}
	return earlier
}

// withContentOf returns inputs whose file at index to has the content of another revision's file at index from.
// If either index is negative, it returns in.
func (in *Inputs) withContentOf(to int, other *Inputs, from int) *Inputs {
	if to < 0 || from < 0 {
		return in
	}
	changed := *in
	changed.Files = slices.Clone(in.Files)
	changed.Provenance = maps.Clone(in.Provenance)
	newer := other.Files[from]
	changed.Files[to].Data = newer.Data
	changed.Files[to].ID = newer.ID
	if p, recorded := other.Provenance["="+newer.Name]; recorded && changed.Provenance != nil {
		changed.Provenance["="+changed.Files[to].Name] = p
	}
	return &changed
}
