package compose

import (
	"context"
	"errors"
	"io/fs"
	"maps"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"github.com/compose-spec/compose-go/v2/consts"
	"github.com/compose-spec/compose-go/v2/types"

	"github.com/supervisord/supervisord/internal/state"
)

// Limits for the files that containers mount and the daemon reads. Every host holds
// them in memory for each retained revision.
const (
	maxCarriedFile  = 256 << 10
	maxCarriedTotal = 2 << 20
)

// Gathering configures Gather.
//
// The FS marks the files that came from a client or a revision, rather than from the
// host's disk, with a FileInfo whose Sys is a state.BundleFile.
type Gathering struct {
	Options
	// Defaults holds "NAME=value" strings for the variables that neither Environ nor
	// .env sets.
	Defaults []string
	// Identify returns the ID of a file's content or a variable's value.
	Identify func(content []byte) string
	// Directories reports whether a directory that is mounted read-only may be stored. If it is
	// nil, none is.
	Directories func(path string) bool
	// Expected reports whether a path outside the project directory belongs to the project. It may be nil.
	Expected func(path string) bool
	// Deployed reports whether the active revision has a key file with this content. CheckKeys only warns
	// about such a file, which must not block other changes. It may be nil.
	Deployed func(path string, content []byte) bool
}

// Gather is like Parse, and also stores the project's files and variables in
// Spec.Inputs. Each mount of such a file gets a Copy. The hashes are the same as from
// Parse, so they do not cover the copies.
//
// Gather returns the paths of all files that it consulted, even on error.
func Gather(ctx context.Context, file string, data []byte, g Gathering) (*Project, []string, error) {
	p, err := newParser(file, data, g)
	if err != nil {
		return nil, nil, err
	}
	p.run(ctx)
	in := p.gather()
	project, err := p.project()
	if err == nil {
		project.Spec.Inputs = &in
	}
	return project, p.files.list(), err
}

// usage records what a project needs besides the text of its main file.
type usage struct {
	// gathering is set if the files will be stored with the revision.
	gathering bool
	// process and dotEnv hold the variables that are set, and asked is the set of
	// names that were looked up.
	process, dotEnv variables
	asked           map[string]bool
	// unset is the set of the variables that were looked up and are not set. emptied lists the uses of those that have no default.
	unset   map[string]bool
	emptied []Emptied
	// omitted lists the entries of environment keys that have no value, and that no variable supplies.
	omitted []string
	// kinds maps paths to their purpose, and local is the set of paths with x-local.
	kinds map[string]state.InputKind
	local map[string]bool
	// references holds the secrets and configs from files, by service and target.
	references map[[2]string]types.FileReferenceConfig
	// keyFiles lists the files of readKeyFile, and userFiles the paths in basic_auth.
	keyFiles  []keyFile
	userFiles []string
}

// ask records that a variable was looked up.
func (u *usage) ask(name string, set bool) {
	put(&u.asked, name, true)
	if !set {
		put(&u.unset, name, true)
	}
}

// use records a purpose of a file. Of several purposes, the most sensitive is kept.
func (u *usage) use(name string, kind state.InputKind) {
	order := []state.InputKind{state.InputSeed, state.InputMount, state.InputConfig, state.InputCompose, state.InputEnv, state.InputKey, state.InputSecret}
	if name = filepath.Clean(name); slices.Index(order, kind) > slices.Index(order, u.kinds[name]) {
		put(&u.kinds, name, kind)
	}
}

// readKeyFile reads the path of a file that the daemon opens when it needs it. A file in
// the project directory is stored with the revision and written to every host.
func readKeyFile(r *report, p place, v *value) string {
	const want = "an absolute path, or the path of a file in the project directory"
	str(r, p, v)
	if r.isBad(p) || r.files == nil {
		return v.text
	}
	r.usage.keyFiles = append(r.usage.keyFiles, keyFile{p, absolute(r.dir, v.text)})
	if filepath.IsAbs(v.text) {
		r.usage.use(v.text, state.InputKey)
		return v.text
	}
	if !filepath.IsLocal(v.text) {
		r.at(p, v, v.written(), want)
		return v.text
	}
	name := filepath.Join(r.dir, v.text)
	r.usage.use(name, state.InputKey)
	if err := r.files.exists(name); err != nil {
		r.at(p, v, v.written()+": "+reason(err), want)
	}
	return name
}

// isLocal reports whether a mount, secret or config sets x-local.
func isLocal(v *value) bool {
	x := v.get("x-local")
	return x != nil && slices.Contains([]string{"true", "yes", "y", "on"}, strings.ToLower(x.text))
}

// gatherer collects the inputs of a parsed project.
type gatherer struct {
	*parser
	// stored and dirs map paths to the stored files and directories.
	stored, dirs map[string]state.InputFile
	// skipped is the set of files that are too large.
	skipped map[string]bool
	missing []string
	size    int
}

// gather returns the inputs, and sets Copy in the mounts of p.spec. If the project has
// problems, the result may be incomplete.
func (p *parser) gather() state.Inputs {
	g := &gatherer{parser: p, stored: map[string]state.InputFile{}, skipped: map[string]bool{}}
	for _, name := range slices.Sorted(maps.Keys(p.files.contents)) {
		if content := p.files.contents[name]; content != nil {
			g.usage.use(name, state.InputCompose)
			g.store(name, []byte(*content))
		} else {
			g.missing = append(g.missing, g.nameOf(name))
		}
	}
	for _, name := range slices.Sorted(maps.Keys(p.usage.kinds)) {
		if p.usage.kinds[name] == state.InputKey && g.inProject(name) {
			g.carry(place{"x-supervisor"}, name)
		}
	}
	for _, service := range slices.Sorted(maps.Keys(p.spec.Services)) {
		mounts := p.spec.Services[service].Container.Mounts
		for n := range mounts {
			g.mount(service, &mounts[n])
		}
	}
	in := state.Inputs{Dir: p.dir, Variables: g.variables(), Missing: slices.Compact(slices.Sorted(slices.Values(g.missing)))}
	g.directories(&in)
	for name, f := range g.stored {
		f.Kind = p.usage.kinds[name]
		in.Files = append(in.Files, f)
	}
	slices.SortFunc(in.Files, func(a, b state.InputFile) int { return strings.Compare(a.Name, b.Name) })
	return in
}

// warnUnstored reports the warnings of gather, and leaves the spec as it is.
func (p *parser) warnUnstored() {
	p.options.Directories = func(string) bool { return true }
	p.gather()
	for name, s := range p.spec.Services {
		s.Container.Mounts = withoutCopies(s.Container.Mounts)
		p.spec.Services[name] = s
	}
}

// nameOf returns the name under which a revision stores a file.
func (g *gatherer) nameOf(name string) string {
	if rel, err := filepath.Rel(g.dir, name); err == nil && filepath.IsLocal(rel) {
		return rel
	}
	return name
}

func (g *gatherer) inProject(name string) bool { return isIn(g.dir, name) }

func (g *gatherer) store(name string, data []byte) {
	f := state.InputFile{Name: g.nameOf(name), Data: data, ID: g.identify(data)}
	if f.Writable = g.writer(name, false) != ""; f.Writable {
		f.Mode, f.UID, f.GID = g.permissions(name)
	}
	g.stored[name] = f
	g.size += len(data)
}

// carry stores a file that parsing did not read, and reports whether it is stored.
func (g *gatherer) carry(at place, name string) bool {
	if _, ok := g.stored[name]; ok || g.skipped[name] {
		return ok
	}
	data, err := g.files.load(name)
	switch {
	case errors.Is(err, errTooLarge), err == nil && len(data) > maxCarriedFile:
		g.stays(at, name, "it is larger than 256 KiB")
	case errors.Is(err, errNotRegular):
	case err != nil:
		g.missing = append(g.missing, g.nameOf(name))
	case g.size+len(data) > maxCarriedTotal:
		g.stays(at, name, "the project's files exceed 2 MiB")
	default:
		g.store(name, data)
		return true
	}
	return false
}

// stays warns that a file is not stored with the revision.
func (g *gatherer) stays(at place, name, why string) {
	if !g.skipped[name] {
		g.skipped[name] = true
		g.left = append(g.left, leftFile{name, why})
		g.warn(at, quotePath(g.nameOf(name))+" is not part of the revision because "+why+"; copy it to every host, and set x-local: true")
	}
}

// writer returns a service that can write to a file, or "". A mount of the entire project
// counts only if whole is set, because it would make every file data.
func (g *gatherer) writer(name string, whole bool) string {
	for _, service := range slices.Sorted(maps.Keys(g.spec.Services)) {
		for _, m := range g.spec.Services[service].Container.Mounts {
			writableBind := m.Type == types.VolumeTypeBind && !m.ReadOnly
			if writableBind && isIn(path.Clean(m.Source), name) && (whole || !isIn(path.Clean(m.Source), g.dir)) {
				return service
			}
		}
	}
	return ""
}

// mount stores the file that a container mounts, unless the file belongs to the host.
func (g *gatherer) mount(service string, m *state.Mount) {
	name := path.Clean(m.Source)
	at := place{"services", service}
	ref, referenced := g.usage.references[[2]string{service, m.Target}]
	exempt := m.Type != types.VolumeTypeBind || g.usage.local[name]
	if exempt || (!referenced && !g.inProject(name) && !g.supplied(name)) {
		return
	}
	if !m.ReadOnly {
		if g.supplied(name) && g.files.isPlainFile(types.ServiceVolumeConfig{Type: m.Type, Source: name, Target: m.Target}) && g.carry(at, name) {
			g.usage.use(name, state.InputSeed)
		}
		return
	}
	if writer := g.writer(name, !referenced); writer != "" {
		if referenced {
			g.stays(at, name, writer+" can write to it")
		}
		return
	}
	if (!referenced && (HasDatabaseFileName(name) || HasDatabaseFileName(m.Target))) || !g.carry(at, name) {
		return
	}
	f := g.mounted(name)
	m.Copy = withReference(state.FileCopy{ID: f.ID, Mode: f.Mode, UID: f.UID, GID: f.GID}, ref)
}

// mounted records that containers see a stored file, and returns the file with its permissions.
func (g *gatherer) mounted(name string) state.InputFile {
	g.usage.use(name, state.InputMount)
	f := g.stored[name]
	f.Mode, f.UID, f.GID = g.permissions(name)
	if f.Mode&0o004 != 0 {
		// The owner and umask of whoever deploys must not replace instances.
		f.Mode = 0o644 | (f.Mode&0o100)>>6*0o111
		f.UID = 0
		f.GID = 0
	}
	g.stored[name] = f
	return f
}

// withReference applies the uid, gid and mode of a secret or config.
func withReference(c state.FileCopy, ref types.FileReferenceConfig) state.FileCopy {
	if n, err := strconv.ParseUint(ref.UID, 10, 31); err == nil {
		c.UID = int(n)
	}
	if n, err := strconv.ParseUint(ref.GID, 10, 31); err == nil {
		c.GID = int(n)
	}
	if ref.Mode != nil {
		c.Mode = uint32(*ref.Mode) & 0o777
	}
	return c
}

// supplied reports whether a file came from a client or a revision.
func (g *gatherer) supplied(name string) bool {
	info, err := g.files.info(name)
	if err != nil {
		return false
	}
	_, ok := info.Sys().(state.BundleFile)
	return ok
}

func (g *gatherer) permissions(name string) (mode uint32, uid, gid int) {
	info, err := g.files.info(name)
	if err != nil {
		return 0o600, 0, 0
	}
	f := permissionsOf(info)
	return f.Mode, f.UID, f.GID
}

// permissionsOf returns a BundleFile with only the mode and owner of a file.
func permissionsOf(info fs.FileInfo) state.BundleFile {
	f := state.BundleFile{Mode: uint32(info.Mode().Perm())}
	switch sys := info.Sys().(type) {
	case state.BundleFile:
		f.UID = sys.UID
		f.GID = sys.GID
	case *syscall.Stat_t:
		f.UID = int(sys.Uid)
		f.GID = int(sys.Gid)
	}
	return f
}

// variables returns the variables that the project uses and that are set.
func (g *gatherer) variables() (all []state.Variable) {
	g.usage.ask(consts.ComposeProjectName, true)
	g.usage.ask(consts.ComposeProfiles, true)
	for _, name := range slices.Sorted(maps.Keys(g.usage.asked)) {
		v := state.Variable{Name: name, Origin: state.OriginProcess}
		var set bool
		if v.Value, set = g.usage.process[name]; !set {
			v.Value, set = g.usage.dotEnv[name]
			v.Origin = state.OriginFile
		}
		// readDotEnv replaces PWD and HOME.
		if set && name != "PWD" && name != "HOME" {
			v.ID = g.identify([]byte(v.Value))
			all = append(all, v)
		}
	}
	return all
}

// noteLocal records the bind mounts of a service that set x-local.
func (b *builder) noteLocal(p place, v types.ServiceVolumeConfig) {
	at := b.mountPath(p.child("volumes"), v)
	if v.Type == types.VolumeTypeBind && isLocal(b.root.get(at[0]).get(at[1]).get(at[2]).item(at[len(at)-1])) {
		put(&b.usage.local, path.Clean(v.Source), true)
	}
}
