package draft

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"maps"
	"path/filepath"
	"slices"

	"github.com/compose-spec/compose-go/v2/loader"
	"go.yaml.in/yaml/v4"

	"github.com/supervisord/supervisord/internal/base/text"
	"github.com/supervisord/supervisord/internal/project/compose"
)

// Source is a file written for docker compose.
type Source struct {
	// File is the file's name for messages. Dir is the absolute directory in
	// which docker compose runs it.
	File, Dir string
	Text      []byte
	// Project is the result of parsing Text with Options. Dockerfiles and the
	// configuration of a reverse proxy are read from Options.FS.
	Project *compose.Project
	Options compose.Options
}

// Convert adds the keys that a site needs to a file written for docker compose.
// The notes list every change of behavior, and what prevents a service from
// scaling. Comments and formatting outside the changed keys are preserved.
//
// The files in src.Options.Overrides, whose paths must be absolute, become part of the result.
func Convert(ctx context.Context, src Source, o Options) (File, error) {
	src, err := withOverrides(ctx, src)
	if err != nil {
		return File{}, err
	}
	return convert(src, o, func(text []byte) error {
		_, err := compose.Parse(ctx, src.File, text, src.Options)
		return err
	})
}

// conversion is a file that is being converted.
type conversion struct {
	File
	Options
	src      Source
	services []service
	// check validates a text.
	check func(text []byte) error
	// done is the set of services whose ports and instances have been handled.
	done map[string]bool
	// retired is the set of services that x-ingress replaces. It may be nil.
	retired map[string]bool
	// scaled lists the services that have gained x-autoscale.
	scaled []service
	index  *index
	// calls lists the requests of a proxy that stays.
	calls []call
	// err is the first error of an edit. Later edits do nothing.
	err error
}

func convert(src Source, o Options, check func([]byte) error) (File, error) {
	text := text.EndLines(text.Decode(src.Text))
	crlf := bytes.Contains(text, []byte("\r\n"))
	if text = bytes.ReplaceAll(text, []byte("\r\n"), []byte("\n")); !bytes.HasSuffix(text, []byte("\n")) {
		text = append(text, '\n')
	}
	c := &conversion{Text: text, Options: o, src: src, services: servicesOf(src, o), check: check, done: map[string]bool{}, index: &index{}}
	if err := c.route(); err != nil {
		return File{}, err
	}
	c.balanceCalls()
	c.bindClients()
	if c.Email != "" && c.get("x-supervisor", "tls") == nil {
		c.actionf("--email was not used, because it applies only to a site that already has HTTPS: "+
			"to turn HTTPS on, set x-ingress.tls to auto and x-supervisor.tls.email to %s", c.Email)
	}
	c.nameProject()
	for _, s := range c.services {
		c.remark(s)
	}
	c.backUp()
	c.remarkPaths()
	if crlf {
		c.Text = bytes.ReplaceAll(c.Text, []byte("\n"), []byte("\r\n"))
	}
	return c.File, c.err
}

func servicesOf(src Source, o Options) []service {
	var all []service
	for _, name := range slices.Sorted(maps.Keys(src.Project.Spec.Services)) {
		s := service{Service: src.Project.Spec.Services[name]}
		if i := slices.IndexFunc(src.Project.Builds, func(b compose.Build) bool { return b.Service == name }); i >= 0 {
			s.built = disk{src.Options.FS}.stage(src.Project.Builds[i])
		}
		s.role = roleOf(s)
		s.anonymous = anonymousVolumes(s, o)
		all = append(all, s)
	}
	return all
}

// route decides how requests reach the application, and edits the file for it.
func (c *conversion) route() error {
	named := filter(c.services, func(s service) bool { return s.Name == c.Service || (c.Service == "" && s.IsPublic()) })
	if c.Service != "" && len(named) == 0 {
		return fmt.Errorf("the file has no service %q", c.Service)
	}
	if len(named) > 0 && named[0].Ingress != nil {
		c.setImage(named[0])
		c.notef("%s already has x-ingress, which is unchanged", named[0].Name)
		return nil
	}
	s, err := entry(c.services)
	if p, ok := c.discover(); ok && c.Port == 0 && (len(named) == 0 || slices.ContainsFunc(p.behind, named[0].is)) {
		return c.throughProxy(p)
	}
	if len(named) > 0 {
		if err == nil && s.role == proxy && c.Port == 0 {
			if p := c.inspect(s); slices.ContainsFunc(p.behind, named[0].is) {
				return c.throughProxy(p)
			}
		}
		s = named[0]
		err = nil
	}
	if err != nil {
		return err
	}
	if s.role == proxy {
		return c.throughProxy(c.inspect(s))
	}
	return c.direct(s)
}

func (s service) is(other service) bool { return s.Name == other.Name }

func (c *conversion) notef(format string, args ...any) { c.note(fmt.Sprintf(format, args...)) }

// actionf adds a note about a step that the site needs. Such notes come first.
func (c *conversion) actionf(format string, args ...any) {
	if note := fmt.Sprintf(format, args...); !slices.Contains(c.Notes, note) {
		c.Notes = slices.Insert(c.Notes, 0, note)
	}
}

func (c *conversion) change(f change, path ...string) {
	if c.err != nil {
		return
	}
	text, err := c.index.edit(c.Text, path, f)
	if c.err = err; err == nil {
		c.Text = text
	}
}

func (c *conversion) set(v *yaml.Node, path ...string) {
	c.change(func(*yaml.Node) *yaml.Node { return v }, path...)
}

// get returns the value at path as the file has it now, or nil.
func (c *conversion) get(path ...string) *yaml.Node {
	v := c.index.of(c.Text).root
	if v == nil {
		return nil
	}
	for _, key := range path {
		if v = lookup(v, key); v == nil {
			return nil
		}
	}
	return expanded(v)
}

// setOwn sets a key of a service that no other service may inherit.
func (c *conversion) setOwn(v *yaml.Node, s service, key string) {
	if heirs := c.heirsOf(s); len(heirs) > 0 && c.err == nil {
		c.err = fmt.Errorf("%s extends %s and would inherit %s: move their common keys to an anchor", heirs[0].Name, s.Name, key)
	}
	c.set(v, "services", s.Name, key)
}

// heirsOf returns the services that extend a service.
func (c *conversion) heirsOf(s service) []service {
	return filter(c.services, func(other service) bool {
		base := c.get("services", other.Name, "extends")
		return base != nil && lookup(base, "file") == nil && cmp.Or(lookup(base, "service"), base).Value == s.Name
	})
}

func (c *conversion) setImage(s service) {
	if c.Image != "" && c.err == nil {
		c.Text, c.err = compose.SetImage(c.src.File, c.Text, s.Name, c.Image)
	}
}

// nameProject writes the name that docker compose gives the project, so that
// volumes keep their names in the daemon's directory.
func (c *conversion) nameProject() {
	if c.get("name") == nil {
		name := c.src.Project.Spec.Project
		if c.src.Dir != "" && name == loader.NormalizeProjectName(filepath.Base(c.src.Options.Dir)) {
			name = cmp.Or(loader.NormalizeProjectName(filepath.Base(c.src.Dir)), name)
		}
		c.set(quoted(name), "name")
		c.notef("the project is named %s, as under docker compose, so its volumes keep their data: if you ran docker compose with -p, change name", name)
	}
	if c.get("version") != nil {
		c.set(nil, "version")
	}
}
