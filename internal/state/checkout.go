package state

import "slices"

// Checkout describes the directory that a client deploys from.
type Checkout struct {
	// ID is the same for all deploys from one place.
	ID string `json:"id"`
	// Person is the same for all deploys of one user on one machine. Deploys that share either ID or
	// Person count as coming from one place.
	Person string `json:"person,omitempty"`
	// Dir is the absolute path of the directory on the client.
	Dir string `json:"dir"`
	// Directories lists the mounted directories whose files are in the bundle, and their
	// subdirectories. They have no Data.
	Directories []BundleFile `json:"directories,omitempty"`
	// Mounts maps the name of each read-only mount that may stay on the hosts to the client's copy.
	Mounts map[string]Fingerprint `json:"mounts,omitempty"`
	// Overwrite names the variables, files and directories that may replace newer values.
	Overwrite []string `json:"overwrite,omitempty"`
	// ShareSecrets confirms that a side project may have secrets of the main project.
	ShareSecrets bool `json:"share_secrets,omitempty"`
}

// PlaceCI is the ID that all CI jobs share. Any other Checkout.ID is a checksum.
const PlaceCI = "ci"

// Fingerprint identifies the content of a file or directory. It is a checksum, or one of the constants.
type Fingerprint string

// The fingerprints that are not checksums.
const (
	FingerprintMissing Fingerprint = ""
	// FingerprintEmpty is a directory without files.
	FingerprintEmpty Fingerprint = "empty"
	// FingerprintUnknown is content that is unreadable or has too many files.
	FingerprintUnknown Fingerprint = "unknown"
)

// HasContent reports whether a container that mounts the path gets more than an empty directory.
func (f Fingerprint) HasContent() bool { return f != FingerprintMissing && f != FingerprintEmpty }

// Provenance records where the value of a variable or file came from. A place is the ID of a
// Checkout, "host", "flag" for an image that was set apart from the file, or empty if it is unknown.
type Provenance struct {
	// ID is an HMAC of the value, or empty if the value was removed.
	ID string `json:"id,omitempty"`
	// Place is where the value was set, and Seen lists the other places that have deployed it since.
	Place string   `json:"place,omitempty"`
	Seen  []string `json:"seen,omitempty"`
	// Replaced lists the earlier values, oldest first.
	Replaced []Replacement `json:"replaced,omitempty"`
}

// Replacement is an earlier value, and the place that replaced it.
type Replacement struct {
	ID    string `json:"id,omitempty"`
	Place string `json:"place,omitempty"`
}

// needsCheckoutFormat reports whether a spec has content that requires stateformat.Checkouts.
func (s Spec) needsCheckoutFormat() bool {
	for _, service := range s.Services {
		if service.Ingress != nil && service.Ingress.Users.Text != "" {
			return true
		}
	}
	in := s.Inputs.orZero()
	return len(in.Directories)+len(in.Provenance) > 0 || slices.ContainsFunc(in.Files, func(f InputFile) bool { return f.Omitted })
}

// storesCheckouts reports whether a retained revision requires stateformat.Checkouts.
func (c Cluster) storesCheckouts() bool {
	return slices.ContainsFunc(c.RetainedSpecs(), Spec.needsCheckoutFormat)
}

// updateProvenance takes the provenance of a spec that is otherwise the same as the active spec.
func (ch *change) updateProvenance(from Spec) {
	if ch.Spec.Inputs == nil || len(from.Inputs.orZero().Provenance) == 0 {
		return
	}
	in := *ch.Spec.Inputs
	in.Provenance = from.Inputs.Provenance
	ch.Spec.Inputs = &in
	if r, ok := ch.Releases.Get(ReleaseKey(ch.Spec.Revision)); ok {
		r.Spec.Inputs = &in
		ch.Releases = ch.Releases.Put(ReleaseKey(r.Revision), r)
	}
}

// contents maps the ID of each file of the active spec and the releases to its data. The result
// changes only with the revision, so a command's Base determines it.
func (c Cluster) contents() map[string][]byte {
	all := map[string][]byte{}
	add := func(s Spec) {
		for _, f := range s.Inputs.orZero().Files {
			if f.ID != "" {
				all[f.ID] = f.Data
			}
		}
	}
	for r := range c.Releases.Values() {
		add(r.Spec)
	}
	add(c.Spec)
	return all
}

// OmitKnown returns a command without the contents of the files that the cluster already stores.
func (c Cluster) OmitKnown(cmd Command) Command {
	omit := func(s Spec, base uint64) Spec {
		if base != c.Spec.Revision {
			return s
		}
		known := c.contents()
		return s.mapFiles(func(f *InputFile) {
			if _, ok := known[f.ID]; ok {
				f.Data = nil
				f.Omitted = true
			}
		})
	}
	switch cmd := cmd.(type) {
	case SetSpec:
		cmd.Spec = omit(cmd.Spec, cmd.Base)
		return cmd
	case InProject:
		cmd.Command = c.In(cmd.Project).OmitKnown(cmd.Command)
		return cmd
	case StartCanary:
		cmd.Spec = omit(cmd.Spec, cmd.Base)
		return cmd
	}
	return cmd
}

// withContents is the inverse of OmitKnown. Revisions share the memory of equal contents.
func (c Cluster) withContents(s Spec) (_ Spec, err error) {
	known := c.contents()
	s = s.mapFiles(func(f *InputFile) {
		data, ok := known[f.ID]
		switch {
		case ok && (f.Omitted || slices.Equal(data, f.Data)):
			f.Data = data
			f.Omitted = false
		case f.Omitted:
			err = refuse("no retained revision has the content of %s", f.Name)
		}
	})
	return s, err
}
