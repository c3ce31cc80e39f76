package resolve

import (
	"cmp"
	"fmt"
	"io/fs"
	"maps"
	"net/http"
	"path/filepath"
	"slices"
	"strings"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/project/compose"
	"github.com/supervisord/supervisord/internal/state"
)

const (
	// onHost is the place of the hosts' project directories. An older client's place is unknown.
	onHost, unknownPlace = "host", ""
	// maxRemembered limits the earlier values and the places that are recorded for one value.
	maxRemembered = 16
	// maxNamed limits the names in a message.
	maxNamed = 20
)

// slot is something that has a value: a file, a variable in an env file, or a variable that the
// project uses, which has no file.
type slot struct{ variable, file string }

func (s slot) key() string { return s.variable + "=" + s.file }

func (s slot) String() string {
	if s.file == composeFile {
		return s.variable
	}
	if s.variable != "" && s.file != "" {
		return s.variable + " in " + s.file
	}
	return s.variable + s.file
}

// placeOf returns the place to record for a client. It names both the directory and the person, because
// one user may have many directories, and many users may share one.
func placeOf(k *state.Checkout) string {
	if k.Person == "" || k.Person == k.ID {
		return k.ID
	}
	return k.ID + "/" + k.Person
}

// placeHas reports whether a recorded place names a directory or a person.
func placeHas(place, id string) bool {
	return id != "" && slices.Contains(strings.Split(place, "/"), id)
}

// isOwn reports whether a recorded place has the client's directory or person.
func (t *tracer) isOwn(place string) bool {
	if place == t.place || t.place == onHost || t.bundle.Checkout == nil {
		return place == t.place
	}
	return placeHas(place, t.bundle.Checkout.ID) || placeHas(place, t.bundle.Checkout.Person)
}

func (t *tracer) hasSeen(p state.Provenance) bool {
	return (t.isOwn(p.Place) && p.ID != "") || slices.ContainsFunc(p.Seen, t.isOwn)
}

func seenBy(p state.Provenance, place string) state.Provenance {
	if p.Place != place && !slices.Contains(p.Seen, place) {
		p.Seen = latest(append(slices.Clone(p.Seen), place))
	}
	return p
}

// replaced returns the provenance of a value that replaces p.
func replaced(p state.Provenance, id, place string) state.Provenance {
	earlier := slices.DeleteFunc(slices.Clone(p.Replaced), func(r state.Replacement) bool { return r.ID == id })
	return state.Provenance{ID: id, Place: place, Replaced: latest(append(earlier, state.Replacement{ID: p.ID, Place: place}))}
}

func latest[T any](all []T) []T { return all[max(0, len(all)-maxRemembered):] }

// tracer follows the values of a project from the active revision to the next.
type tracer struct {
	*Host
	cluster state.Cluster
	record  record
	// base has the cluster's files, with this host's edits.
	base     view
	identify func([]byte) string
	// bundle is nil if no client sent anything. place is where the change comes from.
	bundle *state.Bundle
	place  string
	// paths is the set of the paths of the bundle's files.
	paths map[string]bool
	// slots maps the name of a file to its slots in the active revision's provenance.
	slots map[string][]slot

	next map[string]state.Provenance
	// dotEnv has the provenance of the cluster's variables in .env.
	dotEnv    map[string]state.Provenance
	conflicts []conflict
	// fragments is the set of the variables that messages must not name; see isFragment.
	fragments map[slot]bool
}

// conflict is a value that a client may not replace without naming flag in --overwrite.
type conflict struct {
	slot
	why, flag string
	// values has both values if they are no secret, and keep is a flag that keeps the cluster's value. Both may be "".
	values, keep string
}

func (h *Host) newTracer(c state.Cluster, r record, base view, b *state.Bundle, identify func([]byte) string) *tracer {
	t := &tracer{
		Host: h, cluster: c, record: r, base: maps.Clone(base), bundle: b, place: unknownPlace, identify: identify,
		next: map[string]state.Provenance{}, dotEnv: map[string]state.Provenance{}, fragments: map[slot]bool{},
		paths: h.sentPaths(b), slots: map[string][]slot{},
	}
	if in := c.Spec.Inputs; in != nil {
		for key := range in.Provenance {
			variable, file, _ := strings.Cut(key, "=")
			t.slots[file] = append(t.slots[file], slot{variable, file})
		}
	}
	switch {
	case b == nil, b.Checkout != nil && resolved(b.Checkout.Dir) == resolved(h.dir):
		t.place = onHost
	case b.Checkout != nil:
		t.place = placeOf(b.Checkout)
	}
	return t
}

func (t *tracer) id(value []byte) string { return t.identify(value)[:12] }

// overwrites reports whether a client may replace a file whatever its provenance.
func (h *Host) overwrites(b *state.Bundle, name string) bool {
	return b != nil && b.Checkout != nil &&
		slices.ContainsFunc(b.Checkout.Overwrite, func(named string) bool { return within(h.path(name), h.path(named)) })
}

// valuesOf returns the IDs of a file's values. data is nil if there is no such file.
func (t *tracer) valuesOf(name string, kind state.InputKind, data []byte) map[slot]string {
	all := map[slot]string{}
	switch {
	case data == nil:
	case kind == state.InputEnv:
		for variable, value := range compose.EnvFileValues(data) {
			all[slot{variable, name}] = t.id([]byte(value))
			if isFragment(variable, value) {
				t.fragments[slot{variable, name}] = true
			}
		}
	default:
		all[slot{file: name}] = t.id(data)
	}
	return all
}

// isFragment reports whether a variable may be a line of a wrapped secret. Such a line parses as a name
// without a value, or with base64 padding as its value.
func isFragment(name, value string) bool {
	conventional := strings.Trim(name, "ABCDEFGHIJKLMNOPQRSTUVWXYZ_") == ""
	return !conventional && (strings.Trim(value, "=") == "" || value == "${"+name+"}")
}

// clustersCopy returns the content that a deploy of a file would replace, or nil. What an earlier revision
// left in the project directory does not count, nor do the host's files in a directory outside the project.
func (t *tracer) clustersCopy(name string) []byte {
	if f, replaced := t.base[t.path(name)]; replaced && (f == nil || fs.FileMode(f.Mode).IsDir()) {
		return nil
	} else if replaced {
		return append([]byte{}, f.Data...)
	}
	if !within(t.path(name), t.dir) && t.sendsDirectory(t.bundle, filepath.Dir(t.path(name))) {
		return nil
	}
	disk := readDisk(t.path(name))
	was := t.record.Files[name]
	if was.Stored && was.Written && was.stamp == disk.stamp {
		return nil
	}
	return disk.data
}

// current returns the provenance of the cluster's value, which has the given ID. active is the ID in the
// active revision, and byHand reports whether a host set that value, if the revision has no record of it.
func (t *tracer) current(s slot, id, active string, byHand bool) state.Provenance {
	var p state.Provenance
	var recorded bool
	if in := t.cluster.Spec.Inputs; in != nil {
		p, recorded = in.Provenance[s.key()]
	}
	if !recorded && active != "" {
		if p.ID = active; byHand {
			p.Place = onHost
		}
	}
	if p.ID != id {
		return replaced(p, id, onHost)
	}
	return p
}

// editedOnHost reports whether a file of a revision without provenance seems to come from a host.
func (t *tracer) editedOnHost(f state.InputFile) bool {
	if was := t.record.Files[f.Name]; was.Stored && !was.Written && was.Sum == checksum(f.Data) {
		return true
	}
	edited := false
	for revision := t.cluster.Spec.Revision; revision > 0; revision-- {
		r, retained := t.cluster.Releases.Get(state.ReleaseKey(revision))
		if !retained {
			return false
		}
		if earlier, _ := r.Spec.Inputs.File(f.Name); earlier.ID != f.ID {
			break
		}
		edited = isEdit(r)
	}
	return edited
}

func isEdit(r state.Release) bool { return strings.HasPrefix(r.By, "an edit on ") }

// knows reports whether the client has deployed or replaced a value before. The retained revisions count
// too, because a rollback restores an earlier provenance.
func (t *tracer) knows(s slot, p state.Provenance) bool {
	if t.hasSeen(p) {
		return true
	}
	return p.ID != "" && slices.ContainsFunc(t.cluster.RetainedSpecs(), func(spec state.Spec) bool {
		if spec.Inputs == nil {
			return false
		}
		other := spec.Inputs.Provenance[s.key()]
		byClient := func(r state.Replacement) bool { return r.ID == p.ID && t.isOwn(r.Place) }
		return (other.ID == p.ID && t.hasSeen(other)) || (spec.Revision != t.cluster.Spec.Revision && slices.ContainsFunc(other.Replaced, byClient))
	})
}

// objection returns the reason why the client may not replace p with a value, or "".
func (t *tracer) objection(s slot, p state.Provenance, id string) string {
	other := func(place string) bool { return place != unknownPlace && !t.isOwn(place) }
	back := slices.IndexFunc(p.Replaced, func(r state.Replacement) bool { return r.ID == id })
	switch {
	case t.place == onHost:
	case p.Place == onHost && !t.knows(s, p):
		return "last set on a host"
	case back < 0, id == "" && t.knows(s, p):
	case other(p.Replaced[back].Place) && id == "":
		return "added by someone else"
	case other(p.Replaced[back].Place):
		return "someone else has since replaced your value"
	}
	return ""
}

// set records the next value of a slot. flags lists the names that allow the client to overwrite it.
func (t *tracer) set(s slot, p state.Provenance, id string, flags ...string) state.Provenance {
	if p.ID == id {
		return seenBy(p, t.place)
	}
	allowed := slices.ContainsFunc(flags, func(name string) bool { return t.overwrites(t.bundle, name) })
	if why := t.objection(s, p, id); why != "" && !allowed {
		t.conflicts = append(t.conflicts, conflict{slot: s, why: why, flag: flags[0]})
	}
	return replaced(p, id, t.place)
}

// fileProvenance returns the provenance of the cluster's values in a file, and of those that were removed.
func (t *tracer) fileProvenance(name string, kind state.InputKind) map[slot]state.Provenance {
	stored, isStored := t.cluster.Spec.Inputs.File(name)
	active := map[slot]string{}
	now := t.valuesOf(name, kind, t.clustersCopy(name))
	if isStored {
		active = t.valuesOf(name, kind, append([]byte{}, stored.Data...))
	}
	slots := slices.Concat(slices.Collect(maps.Keys(active)), slices.Collect(maps.Keys(now)))
	for _, s := range t.slots[name] {
		if (s.variable != "") == (kind == state.InputEnv) {
			slots = append(slots, s)
		}
	}
	all := map[slot]state.Provenance{}
	byHand := isStored && t.editedOnHost(stored)
	for _, s := range slots {
		all[s] = t.current(s, now[s], active[s], byHand)
	}
	return all
}

// mayRemove reports whether the client removes a file of a directory by not having the file. A client
// that has never had the file does not mean to remove it.
func (t *tracer) mayRemove(name string) bool {
	s := slot{file: name}
	return t.overwrites(t.bundle, name) || t.knows(s, t.fileProvenance(name, state.InputMount)[s])
}

func (t *tracer) isStored(name string) bool {
	_, stored := t.cluster.Spec.Inputs.File(name)
	return stored
}

func (t *tracer) sent(name string) bool { return t.paths[t.path(name)] }

// traceFile follows a file of the next revision. root is the stored directory that contains it, if any.
func (t *tracer) traceFile(f state.InputFile, root string) {
	all := t.fileProvenance(f.Name, f.Kind)
	values := t.valuesOf(f.Name, f.Kind, append([]byte{}, f.Data...))
	existed := t.isStored(f.Name)
	for s, id := range values {
		if _, known := all[s]; known {
			continue
		}
		// A variable that is added to an existing file replaces its absence.
		if all[s] = (state.Provenance{}); !existed {
			all[s] = state.Provenance{ID: id, Place: t.place}
		}
	}
	for s, p := range all {
		t.next[s.key()] = p
		if t.sent(f.Name) {
			t.next[s.key()] = t.set(s, p, values[s], cmp.Or(root, f.Name), f.Name, cmp.Or(s.variable, f.Name))
		}
		if f.Name == ".env" && t.next[s.key()].ID == p.ID {
			p = t.next[s.key()]
		}
		if f.Name == ".env" {
			t.dotEnv[s.variable] = p
		}
	}
}

// removed traces the files that a stored directory has lost, for as long as a revision has them.
func (t *tracer) removed(in *state.Inputs) {
	for _, spec := range t.cluster.RetainedSpecs() {
		if len(directoriesOf(spec)) == 0 {
			continue
		}
		for _, f := range spec.Inputs.Files {
			s := slot{file: f.Name}
			if _, done := t.next[s.key()]; done || f.Kind == state.InputEnv || t.rootOf(in.Directories, f.Name) == "" {
				continue
			}
			p, known := t.fileProvenance(f.Name, f.Kind)[s]
			if p.ID != "" {
				p = replaced(p, "", t.place)
			}
			if known {
				t.next[s.key()] = p
			}
		}
	}
}

// variable traces a variable that the next revision uses.
func (t *tracer) variable(v state.Variable) {
	s := slot{variable: v.Name}
	id := t.id([]byte(v.Value))
	inFile := t.dotEnv[v.Name]
	var ofDaemon string
	if value, set := variablesOf(t.file.Environ)[v.Name]; set {
		ofDaemon = t.id([]byte(value))
	}
	p := state.Provenance{ID: id, Place: t.place}
	if active, used := variableOf(t.cluster.Spec, v.Name); used {
		was := t.id([]byte(active.Value))
		p = t.current(s, was, was, was == ofDaemon || (was == inFile.ID && inFile.Place == onHost))
	} else if ofDaemon != "" {
		p = state.Provenance{ID: ofDaemon, Place: onHost}
	} else if inFile.ID != "" && v.Origin == state.OriginProcess {
		p = inFile
	}
	if p.ID == inFile.ID && t.knows(slot{v.Name, ".env"}, inFile) {
		p = seenBy(p, t.place)
	}
	var inShell bool
	if t.bundle != nil {
		_, inShell = t.bundle.Environment[v.Name]
	}
	switch reported := slices.ContainsFunc(t.conflicts, func(c conflict) bool { return c.slot == slot{v.Name, ".env"} }); {
	case inShell:
		p = t.set(s, p, id, v.Name)
	case v.Origin == state.OriginFile && t.sent(".env") && !reported && !t.overwrites(t.bundle, v.Name):
		p = t.set(s, p, id, ".env")
	case p.ID != id:
		p = replaced(p, id, t.place)
	}
	t.next[s.key()] = p
}

func variableOf(spec state.Spec, name string) (state.Variable, bool) {
	if spec.Inputs != nil {
		for _, v := range spec.Inputs.Variables {
			if v.Name == name {
				return v, true
			}
		}
	}
	return state.Variable{}, false
}

// trace sets the provenance of the next revision's inputs. It returns an error if the client's values
// would replace newer ones. A client's values always win in a preview, which follows its branch.
func (t *tracer) trace(in *state.Inputs) error {
	if t.side.Preview {
		return nil
	}
	for _, f := range in.Files {
		if !f.Writable || (f.Kind == state.InputSeed && t.place != onHost && t.isStored(f.Name)) {
			t.traceFile(f, t.rootOf(in.Directories, f.Name))
		}
	}
	t.removed(in)
	for _, v := range in.Variables {
		t.variable(v)
	}
	if len(t.next) > 0 {
		in.Provenance = t.next
	}
	if len(t.conflicts) == 0 {
		return nil
	}
	return t.rejection()
}

// rejection returns the error for the conflicts. It has no secret values.
func (t *tracer) rejection() error {
	names := map[string][]string{}
	var flags, keeps, reasons []string
	for _, c := range t.conflicts {
		if t.fragments[c.slot] {
			c.variable = "a line without a value"
		}
		names[c.why] = append(names[c.why], strings.TrimSuffix(c.slot.String()+": "+c.values, ": "))
		if c.keep != "" {
			keeps = append(keeps, c.keep)
		}
		flags = append(flags, "--overwrite "+c.flag)
	}
	for _, why := range slices.Sorted(maps.Keys(names)) {
		all := slices.Compact(slices.Sorted(slices.Values(names[why])))
		if len(all) > maxNamed {
			all = append(all[:maxNamed], fmt.Sprintf("%d more", len(all)-maxNamed))
		}
		reasons = append(reasons, fmt.Sprintf("%s (%s)", strings.Join(all, ", "), why))
	}
	slices.Sort(flags)
	force := "add " + strings.Join(slices.Compact(flags), " ")
	if t.bundle.Checkout == nil {
		force += ", which is project.checkout.overwrite in the API"
	}
	keep := fmt.Sprintf("copy them from %s on a host, or remove your file or variable", t.dir)
	switch {
	case len(keeps) == len(t.conflicts):
		keep = "update your file, or add " + strings.Join(slices.Sorted(slices.Values(keeps)), " ")
	case t.side.Name != "":
		keep = "update your copy"
	case t.conflicts[0].file == composeFile:
		keep = "copy them from " + t.file.Path + " on a host"
	}
	return &exchange.Error{
		Status:  http.StatusConflict,
		Message: "the deploy would replace values that are newer in the cluster: " + strings.Join(reasons, "; "),
		Hint:    fmt.Sprintf("nothing was changed; to keep the cluster's values, %s; to deploy yours, %s", keep, force),
	}
}
