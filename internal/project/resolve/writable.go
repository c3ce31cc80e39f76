package resolve

import (
	"bytes"
	"context"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/project/compose"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/state/stateformat"
)

// A file that is mounted writable may be configuration or data. Containers mount the host's file, and a client's
// edit replaces that file only if it is still as a deploy has left it.

// keepData decides which of the files that containers can write to are part of the next revision, and returns a
// warning for each file whose content does not reach the hosts. b may be nil.
func (h *Host) keepData(ctx context.Context, c state.Cluster, b *state.Bundle, in *state.Inputs) (warnings []string, err error) {
	// In the hosts' own directory, a client sends what the containers have written.
	remote := b != nil && b.Checkout != nil && resolved(b.Checkout.Dir) != resolved(h.dir)
	files := in.Files
	in.Files = nil
	for _, f := range files {
		old, stored := c.Spec.Inputs.File(f.Name)
		disk := readDisk(h.path(f.Name))
		edited := (stored && old.ID != f.ID) || (!stored && disk.exists() && !bytes.Equal(f.Data, disk.data))
		deliverable := f.Kind == state.InputSeed && remote && h.mirrors(h.path(f.Name)) && c.Supports(stateformat.ExactDeploys)
		switch {
		case deliverable && ((edited && stored) || h.overwritesData(b, f.Name)):
			if f.Replaces, err = h.replaceable(ctx, c, b, f); err != nil {
				return nil, err
			}
		case deliverable && edited:
			warnings = append(warnings, f.Name+" is mounted writable, and containers keep the host's copy, which differs from yours; "+
				"to replace it, add --overwrite "+f.Name)
			continue
		case deliverable:
		default:
			if f.Writable && edited && !bytes.Equal(f.Data, disk.data) {
				warnings = append(warnings, f.Name+" is data, because containers can write to it, so a deploy does not replace it on the hosts; "+
					"mount it with :ro if it is configuration")
			}
			switch {
			case f.Kind != state.InputSeed:
			case !disk.exists() && !h.mirrors(h.path(f.Name)):
				warnings = append(warnings, f.Name+" is mounted writable and is outside the project directory, so it is not created; copy it to the service's host")
			case stored && old.Kind == state.InputSeed:
				f = old
			case disk.exists() && !stored:
				continue
			}
		}
		in.Files = append(in.Files, f)
	}
	return warnings, nil
}

// overwritesData reports whether a client names the file itself. A directory in --overwrite covers no file
// that may be data.
func (h *Host) overwritesData(b *state.Bundle, name string) bool {
	return slices.ContainsFunc(b.Checkout.Overwrite, func(named string) bool { return h.path(named) == h.path(name) })
}

// replaceable returns InputFile.Replaces for a client's file. It fails if a host's copy has changed too.
func (h *Host) replaceable(ctx context.Context, c state.Cluster, b *state.Bundle, f state.InputFile) ([]state.Fingerprint, error) {
	own := compose.FileFingerprint(f.Name, f.Data)
	old, stored := c.Spec.Inputs.File(f.Name)
	var found []state.Fingerprint
	for _, host := range hostsOf(c, h.path(f.Name)) {
		there, err := h.fingerprintOn(ctx, host, f.Name)
		switch {
		case err != nil:
			return nil, &exchange.Error{
				Status: http.StatusServiceUnavailable, Hint: "nothing was changed",
				Message: fmt.Sprintf("cannot check whether containers have written to %s on %s: %v", f.Name, host.Name, err),
			}
		case there == own, !there.HasContent() && (!stored || old.ID == f.ID):
		case !there.HasContent():
			// An instance of the active revision may be about to create the file.
			found = append(found, compose.FileFingerprint(f.Name, old.Data))
		case slices.Contains(old.Replaces, there), isRetained(c, f.Name, there), h.overwritesData(b, f.Name) && there != state.FingerprintUnknown:
			found = append(found, there)
		default:
			return nil, &exchange.Error{
				Status:  http.StatusConflict,
				Message: fmt.Sprintf("%s has changed both in your directory and on %s, where containers can write to it", f.Name, host.Name),
				Hint: fmt.Sprintf("nothing was changed; to keep the host's copy, use the content of %s on %s, or remove your file; "+
					"to deploy yours, add --overwrite %s", h.path(f.Name), host.Name, f.Name),
			}
		}
	}
	return slices.Compact(slices.Sorted(slices.Values(found))), nil
}

// hostsOf returns the hosts on which containers use a file, or all hosts that are not lost if none does yet.
func hostsOf(c state.Cluster, path string) (hosts []state.Host) {
	var homes []string
	for _, s := range c.Spec.Services {
		if slices.ContainsFunc(s.Container.Mounts, func(m state.Mount) bool { return filepath.Clean(m.Source) == path }) {
			homes = append(homes, c.HomeOf(s))
		}
	}
	anywhere := len(homes) == 0 || slices.Contains(homes, "")
	for host := range c.Hosts.Values() {
		if slices.Contains(homes, host.Name) || (anywhere && !host.IsLost()) {
			hosts = append(hosts, host)
		}
	}
	return hosts
}

func (h *Host) fingerprintOn(ctx context.Context, host state.Host, name string) (state.Fingerprint, error) {
	if h.Survey == nil {
		return compose.Fingerprint(h.path(name)), nil
	}
	if h.side.Name != "" {
		// Hosts resolve relative names in the main project's directory.
		name = h.path(name)
	}
	ctx, cancel := context.WithTimeout(ctx, surveyTimeout)
	defer cancel()
	found, err := h.Survey(ctx, host, []string{name})
	return found[name], err
}

// isRetained reports whether a retained revision has a file with this content.
func isRetained(c state.Cluster, name string, content state.Fingerprint) bool {
	return slices.ContainsFunc(c.RetainedSpecs(), func(spec state.Spec) bool {
		f, stored := spec.Inputs.File(name)
		return stored && compose.FileFingerprint(name, f.Data) == content
	})
}

// withEdits returns a spec whose mounts of edited files have Mount.Edit, so that an edit replaces their instances.
// An unchanged file inherits its Replaces from the active spec.
func (h *Host) withEdits(active, spec state.Spec) state.Spec {
	if spec.Inputs == nil {
		return spec
	}
	in := *spec.Inputs
	in.Files = slices.Clone(in.Files)
	edits := map[string]string{}
	for n, f := range in.Files {
		if old, _ := active.Inputs.File(f.Name); f.Kind == state.InputSeed && old.ID == f.ID && len(f.Replaces) == 0 {
			in.Files[n].Replaces = old.Replaces
		}
		if replaces := in.Files[n].Replaces; len(replaces) > 0 {
			// An overwrite of a host's changes is an edit too, although the content stays the same.
			edits[h.path(f.Name)] = mix(f.ID, fmt.Sprint(replaces))
		}
	}
	spec.Inputs = &in
	for name, s := range spec.Services {
		s.Container.Mounts = slices.Clone(s.Container.Mounts)
		for n, m := range s.Container.Mounts {
			s.Container.Mounts[n].Edit = edits[filepath.Clean(m.Source)]
		}
		spec.Services[name] = s
	}
	return spec
}

// seedOf returns the content that a writable mount starts with, and the view and directory of its project.
func seedOf(c state.Cluster, m state.Mount) (f state.InputFile, view state.Cluster, dir string, found bool) {
	path := filepath.Clean(m.Source)
	for view := range c.Views() {
		for _, spec := range view.RetainedSpecs() {
			mountsAlike := slices.ContainsFunc(bindMounts(spec), func(other state.Mount) bool { return other.Source == m.Source && other.Edit == m.Edit })
			f, found = findFile([]state.Spec{spec}, func(in state.Inputs, f state.InputFile) bool {
				return f.Writable && (f.Name == path || filepath.Join(in.Dir, f.Name) == path)
			})
			if found && mountsAlike {
				return f, view, spec.Inputs.Dir, true
			}
		}
	}
	return state.InputFile{}, c, "", false
}

// deliverOnce delivers a mount's edit, unless it was the last one for that file on this host. Whatever the file
// contains since then is the application's or an operator's, even if it is the earlier content again.
func (k *Copies) deliverOnce(c state.Cluster, m state.Mount, f state.InputFile) error {
	path := filepath.Clean(m.Source)
	record := filepath.Join(k.EditDir, checksum([]byte(path)))
	if string(readDisk(record).data) == m.Edit {
		return nil
	}
	if err := deliver(c, path, f); err != nil {
		return err
	}
	return writeFile(record, []byte(m.Edit), permissions{0o600, os.Geteuid(), os.Getegid()})
}

// deliver replaces an existing file with a revision's content, if the file is as a deploy has left it. The file
// is set aside instead of removed, because an old instance may still write to it.
func deliver(c state.Cluster, path string, f state.InputFile) error {
	disk := readDisk(path)
	if f.Kind != state.InputSeed || disk.data == nil || bytes.Equal(disk.data, f.Data) {
		return nil
	}
	there := compose.FileFingerprint(f.Name, disk.data)
	// A rollback undoes an edit that a later revision has delivered.
	wasDelivered := slices.ContainsFunc(c.RetainedSpecs(), func(spec state.Spec) bool {
		other, _ := spec.Inputs.File(f.Name)
		return len(other.Replaces) > 0 && bytes.Equal(other.Data, disk.data)
	})
	if !slices.Contains(f.Replaces, there) && !wasDelivered {
		return nil
	}
	path = resolved(path)
	if err := os.Link(path, asideName(path, "replaced")); err != nil {
		return err
	}
	return writeFile(path, f.Data, disk.Perm)
}
