package compose

import (
	"bytes"
	"cmp"
	"context"
	"io/fs"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/supervisord/supervisord/internal/state"
)

// SensitiveFile is a file of the project that has tokens, keys or passwords, and must stay out of images.
type SensitiveFile struct {
	// Path is absolute.
	Path string
	// DaemonOnly is set if only supervisord's own keys name the file, so that no service needs it.
	DaemonOnly bool
	// Foreign is set if the build is for a side project, and the file may belong to another project.
	Foreign bool
}

// markSensitive sets Sensitive and At in the builds. original has the options from before newParser.
func (p *parser) markSensitive(ctx context.Context, original Options) error {
	if len(p.builds) == 0 {
		return nil
	}
	daemonOnly := map[string]bool{}
	p.addSensitive(daemonOnly)
	foreign := map[string]bool{}
	if p.side != (Side{}) || p.dotEnv != "" {
		// A side project ignores keys and files of the main project, but is built from the same directory.
		g := Gathering{Options: original}
		g.Side = Side{}
		g.DotEnv = ""
		for name, text := range p.usage.dotEnv {
			g.Defaults = append(g.Defaults, name+"="+text)
		}
		main, err := newParser(p.file, p.text, g)
		if err != nil {
			return err
		}
		main.run(ctx)
		main.addSensitive(daemonOnly)
		if p.side != (Side{}) {
			main.addSensitive(foreign)
			for _, name := range p.otherEnvFiles() {
				daemonOnly[name], foreign[name] = false, false
			}
			delete(foreign, p.dotEnv)
		}
	}
	var all []SensitiveFile
	for _, name := range slices.Sorted(maps.Keys(daemonOnly)) {
		_, isForeign := foreign[name]
		all = append(all, SensitiveFile{Path: name, DaemonOnly: daemonOnly[name], Foreign: isForeign})
	}
	for n := range p.builds {
		b := &p.builds[n]
		key := place{"services", b.Service, "build"}
		at := p.root.position(key)
		file, line := at.in(p.report)
		b.Sensitive, b.At = all, Warning{File: file, Line: line, Col: at.col, Key: key.String()}
	}
	return nil
}

// addSensitive adds the project's sensitive files that exist to a map from path to SensitiveFile.DaemonOnly.
func (p *parser) addSensitive(daemonOnly map[string]bool) {
	add := func(name string, own bool) {
		if name = absolute(p.dir, name); p.files.isRegular(name) {
			name = p.actualPath(name)
			was, seen := daemonOnly[name]
			daemonOnly[name] = own && (was || !seen)
		}
	}
	for _, f := range p.usage.keyFiles {
		// If parsing has read a key file, it has another purpose too, such as .env with the keys of a bucket.
		add(f.name, p.files.contents[f.name] == nil)
	}
	for _, name := range p.usage.userFiles {
		add(name, true)
	}
	for _, name := range slices.Concat(p.secretFiles(), p.envFilesWithSecrets(), p.mountedKeys()) {
		add(name, false)
	}
}

// fieldsOf returns the values of a mapping, which may be nil.
func fieldsOf(v *value) []*value {
	if v == nil {
		return nil
	}
	return slices.Collect(maps.Values(v.fields))
}

// secretFiles returns the files of secrets and env_file, including those that no enabled service uses.
func (p *parser) secretFiles() (names []string) {
	for _, secret := range fieldsOf(p.root.get("secrets")) {
		if file := secret.get("file"); file != nil {
			names = append(names, file.text)
		}
	}
	for _, b := range p.builds {
		names = slices.AppendSeq(names, maps.Values(b.Secrets))
	}
	for _, service := range fieldsOf(p.root.get("services")) {
		for _, file := range service.get("env_file").oneOrMore() {
			names = append(names, cmp.Or(file.get("path"), file).text)
		}
	}
	return names
}

// secretAssignment matches a line that gives a value to a variable whose name suggests a secret, or a URL with a password.
var secretAssignment = regexp.MustCompile(`(?im)^[ \t]*(export[ \t]+)?(\w*(passw(or)?d|secret|token)\w*|` +
	`(\w*_)?(pass|pw|pwd|passphrase|(api|access)?keys?|credentials?|auth|dsn|salt|webhook)(_\w*)?)[ \t]*[=:][ \t]*["']?[^\s"'#]|` +
	`^[^#\n]*://[^\s/:]*:[^\s/]+@`)

// envFilesWithSecrets returns the files for interpolation, such as .env, that seem to have a secret. Many
// have only settings.
func (p *parser) envFilesWithSecrets() (names []string) {
	for name, text := range p.files.contents {
		if text == nil || p.usage.kinds[name] != state.InputEnv {
			continue
		}
		suppliesSecret := slices.ContainsFunc(fieldsOf(p.root.get("secrets")), func(secret *value) bool {
			variable := secret.get("environment")
			return variable != nil && variable.text != "" && strings.Contains(*text, variable.text)
		})
		if suppliesSecret || secretAssignment.MatchString(*text) {
			names = append(names, name)
		}
	}
	return names
}

// envTemplate matches the names of env files that are meant to be copied and filled in.
var envTemplate = regexp.MustCompile(`(?i)\.(example|sample|template|dist|defaults?)$`)

// otherEnvFiles returns the files such as .env.staging that seem to have a secret, and that the project does not use.
func (p *parser) otherEnvFiles() (names []string) {
	if p.files.fs == nil {
		return nil
	}
	// A directory that cannot be listed has nothing that a build could read.
	entries, _ := fs.ReadDir(p.files.fs, inRoot(p.dir))
	for _, e := range entries {
		name := filepath.Join(p.dir, e.Name())
		if !strings.HasPrefix(e.Name(), ".env.") || envTemplate.MatchString(name) || p.files.contents[name] != nil || !p.files.isRegular(name) {
			continue
		}
		if data, err := p.files.content(name); err == nil && secretAssignment.Match(data) {
			names = append(names, name)
		}
	}
	return names
}

// mountedKeys returns the private keys that services get as a config or a bind mount. In a mounted
// directory, it examines only the .key and .pem files at the top.
func (p *parser) mountedKeys() (names []string) {
	for _, s := range p.spec.Services {
		for _, m := range s.Container.Mounts {
			if m.Type != types.VolumeTypeBind || p.files.fs == nil {
				continue
			}
			names = append(names, m.Source)
			// A source that cannot be listed is a file, or has nothing that a build could read.
			if info, err := p.files.info(m.Source); err != nil || !info.IsDir() {
				continue
			}
			entries, _ := fs.ReadDir(p.files.fs, inRoot(m.Source))
			for _, e := range entries {
				if ext := filepath.Ext(e.Name()); ext == ".key" || ext == ".pem" {
					names = append(names, filepath.Join(m.Source, e.Name()))
				}
			}
		}
	}
	return slices.DeleteFunc(names, func(name string) bool {
		// Reading a file of the kernel can block.
		if isIn("/proc", name) || isIn("/sys", name) || !p.files.isRegular(name) {
			return true
		}
		data, err := p.files.content(name)
		return err != nil || !bytes.Contains(data, []byte("PRIVATE KEY-----"))
	})
}
