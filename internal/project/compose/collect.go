package compose

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/supervisord/supervisord/internal/state"
)

// Collection is a project as a client finds it.
type Collection struct {
	// Bundle holds the files and variables to send with the text.
	Bundle state.Bundle
	// Warnings names the files of the project that are not in the bundle.
	Warnings []string
	// Local holds the warnings about the project's keys, with the client's paths. A daemon
	// reports the same warnings with its own paths.
	Local []Warning
}

// clientRoot is the directory under which Collect sees the client's file system for
// relative paths. That tells them from absolute paths, which mean the same on every host.
const clientRoot = "/.client"

// Collect reads the files and variables that a compose file uses, from opts.Dir and
// opts.Environ. It ignores opts.FS, and does not report problems in the project: the
// cluster may have the files and variables that are missing here.
func Collect(ctx context.Context, file string, data []byte, opts Options) (c Collection, err error) {
	dir, err := filepath.Abs(opts.Dir)
	if err != nil {
		return c, fmt.Errorf("find the project directory: %w", err)
	}
	g := Gathering{Environ: opts.Environ, Dir: clientRoot + dir, FS: clientFS{os.DirFS("/")}}
	g.Side = opts.Side
	g.KeepDotEnv = opts.KeepDotEnv
	if opts.DotEnv != "" {
		g.DotEnv = clientRoot + opts.DotEnv
	}
	g.Directories = func(string) bool { return true }
	g.Expected = func(name string) bool { return isIn(clientRoot, name) }
	for _, name := range opts.Overrides {
		if name, err = filepath.Abs(name); err == nil {
			_, err = ReadFile(name)
		}
		if err != nil {
			return c, fmt.Errorf("read an override: %w", err)
		}
		g.Overrides = append(g.Overrides, clientRoot+name)
	}
	p, err := newParser(file, data, g)
	if err != nil {
		return c, err
	}
	p.run(ctx)
	return p.collect(g.Overrides)
}

func (p *parser) collect(overrides []string) (c Collection, err error) {
	in := p.gather()
	for _, f := range in.Files {
		f.Name = p.clientName(f.Name)
		c.Bundle.Files = append(c.Bundle.Files, f.BundleFile)
	}
	for _, v := range in.Variables {
		if v.Origin == state.OriginProcess {
			put(&c.Bundle.Environment, v.Name, v.Value)
		}
	}
	for _, name := range overrides {
		c.Bundle.Overrides = append(c.Bundle.Overrides, p.clientName(name))
	}
	for _, name := range p.files.list() {
		_, err := p.files.load(name)
		switch {
		case err == nil, errors.Is(err, errTooLarge), errors.Is(err, errNotRegular):
			continue
		case isIn(clientRoot, name) && !errors.Is(err, fs.ErrNotExist):
			return c, fmt.Errorf("read %s: %s", p.clientName(name), reason(err))
		}
		c.Bundle.Missing = append(c.Bundle.Missing, p.clientName(name))
	}
	c.Bundle.Incomplete, c.Bundle.Checkout = p.incomplete(), p.checkout(in)
	for _, w := range p.sortedWarnings() {
		w.File = strings.TrimPrefix(w.File, clientRoot)
		c.Local = append(c.Local, w)
	}
	for _, f := range p.left {
		c.Warnings = append(c.Warnings, p.clientName(f.name)+" is not sent because "+f.why)
	}
	return c, nil
}

// checkout describes the client's directory.
func (p *parser) checkout(in state.Inputs) *state.Checkout {
	k := &state.Checkout{Dir: strings.TrimPrefix(p.dir, clientRoot)}
	env := variablesOf(p.options.Environ)
	// The home directory has the user's name, which tells machines without an ID apart.
	k.ID = placeOf(k.Dir, env)
	k.Person = placeOf(fmt.Sprint(os.Getuid(), ":", env["HOME"]), env)
	for _, d := range in.Directories {
		d.Name = p.clientName(d.Name)
		k.Directories = append(k.Directories, d.BundleFile)
	}
	for _, s := range p.spec.Services {
		for _, m := range s.Container.Mounts {
			// An older cluster stores no directories, so those that are sent count too.
			name := p.clientName(path.Clean(m.Source))
			_, done := k.Mounts[name]
			unstored := slices.ContainsFunc(in.Unstored, func(n string) bool { return p.clientName(n) == name })
			if !done && (unstored || slices.ContainsFunc(k.Directories, func(d state.BundleFile) bool { return d.Name == name })) {
				put(&k.Mounts, name, Fingerprint(filepath.Join(k.Dir, name)))
			}
		}
	}
	return k
}

// placeOf identifies a directory or a user of this machine. All CI jobs are one place, because
// their machines and directories change. Host names are not used, because those of laptops change too.
func placeOf(name string, env variables) string {
	ci := strings.ToLower(env["CI"])
	declaresCI := ci != "" && ci != "false" && ci != "0"
	if declaresCI || env["TF_BUILD"] != "" || env["JENKINS_URL"] != "" {
		return state.PlaceCI
	}
	machine, err := os.ReadFile("/etc/machine-id")
	if err != nil {
		// Only Linux has the file. Elsewhere the name must do.
		machine = nil
	}
	return checksum(string(machine) + "\x00" + name)[:10]
}

// incomplete reports whether the project has problems, and lacks files or variables that
// might solve them.
func (p *parser) incomplete() bool {
	lacks := func(name string) bool {
		_, err := p.files.load(name)
		return err != nil && !errors.Is(err, errTooLarge) && !errors.Is(err, errNotRegular) && name != filepath.Join(p.dir, ".env")
	}
	return len(p.errs) > 0 && (len(p.usage.unset) > 0 || slices.ContainsFunc(p.files.list(), lacks))
}

// clientName returns a file's name in a bundle.
func (p *parser) clientName(name string) string {
	if rel, err := filepath.Rel(p.dir, name); err == nil && isIn(clientRoot, name) {
		return rel
	}
	return name
}

// leftFile is a file that stays where it is, and the reason.
type leftFile struct{ name, why string }

// clientFS is a root file system that also appears under clientRoot.
type clientFS struct{ root fs.FS }

func inClient(name string) (string, bool) {
	rest, found := strings.CutPrefix("/"+name, clientRoot+"/")
	if !found {
		return name, false
	}
	return path.Clean(rest), true
}

// Open implements fs.FS.
func (c clientFS) Open(name string) (fs.File, error) {
	name, _ = inClient(name)
	return c.root.Open(name)
}

// Stat implements fs.StatFS. Files under clientRoot count as supplied; see Gathering.
func (c clientFS) Stat(name string) (fs.FileInfo, error) {
	name, relative := inClient(name)
	info, err := fs.Stat(c.root, name)
	if err != nil || !relative {
		return info, err
	}
	return suppliedInfo{info}, nil
}

type suppliedInfo struct{ fs.FileInfo }

// Sys implements fs.FileInfo.
func (s suppliedInfo) Sys() any { return permissionsOf(s.FileInfo) }
