package dbversion

import (
	"cmp"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/supervisord/supervisord/supervisor/state"
)

// checkPersistence returns an *Error if a Redis or Valkey server of next would not load the file that has its keys.
// Such a server starts without an error, and soon overwrites its snapshot.
func checkPersistence(c state.Cluster, next state.Spec) error {
	for _, name := range slices.Sorted(maps.Keys(next.Services)) {
		s := next.Services[name]
		if s.Once() || s.Hash == c.Spec.Services[name].Hash || !isRedis(s) {
			continue
		}
		for _, m := range next.DatabaseStorage(name) {
			old := lastDefinition(c, next, s, m)
			at := slices.IndexFunc(old.service.Container.Mounts, func(other state.Mount) bool { return sameStorage(other, m) })
			if at < 0 {
				continue
			}
			from, to := comparableSettings(old, definition{s, next.Inputs})
			if reason, step := lossOfKeys(from.in(old.service.Container.Mounts[at]), to.in(m)); reason != "" {
				return &Error{service: name, storage: m, reason: reason, step: step}
			}
		}
	}
	return nil
}

func isRedis(s state.Service) bool {
	return (s.Database != nil && s.Database.Engine == "redis") || (s.Backup != nil && s.Backup.Engine == "redis")
}

// persistence describes how a server saves its keys.
type persistence struct {
	appendOnly, snapshots bool
	// The paths are relative to the mount. They are empty if the files are outside it.
	appendPath, snapshotPath string
}

// lossOfKeys returns why a change loses keys and the step that prevents it, or empty strings.
func lossOfKeys(from, to persistence) (reason, step string) {
	saved := from.snapshotPath != "" && (from.appendOnly || from.snapshots)
	moved := from.snapshotPath != to.snapshotPath
	if to.appendOnly {
		moved = from.appendPath != to.appendPath
	}
	switch {
	case !saved:
	case moved:
		return "it would look for them in another file", "stop the service and move its files to the new path, without changing appendonly"
	case to.appendOnly && !from.appendOnly:
		return "with appendonly, it ignores its snapshot",
			"send CONFIG SET appendonly yes to the running server, and wait until INFO persistence shows " +
				"aof_rewrite_in_progress:0, aof_rewrite_scheduled:0 and aof_last_bgrewrite_status:ok"
	case !to.appendOnly && !from.snapshots:
		return "without appendonly, it loads only a snapshot, and it has been saving none",
			`send CONFIG SET save "3600 1" and SAVE to the running server`
	}
	return "", ""
}

// settings maps each directive of a server to its first argument.
type settings map[string]string

func (s settings) in(m state.Mount) persistence {
	save, set := s["save"]
	p := persistence{appendOnly: strings.EqualFold(s["appendonly"], "yes"), snapshots: !set || save != ""}
	if dir, inside := below(absolute(m.Target, s["dir"]), m.Target); inside {
		p.snapshotPath = path.Join(dir, cmp.Or(s["dbfilename"], "dump.rdb"))
		p.appendPath = path.Join(dir, cmp.Or(s["appenddirname"], "appendonlydir"), cmp.Or(s["appendfilename"], "appendonly.aof"))
	}
	return p
}

// comparableSettings returns the settings of two definitions. If both name the same configuration file, and
// one revision does not store it, the file counts as unchanged.
func comparableSettings(a, b definition) (from, to settings) {
	before, after := a.configuration(), b.configuration()
	if a.configurationPath() == b.configurationPath() {
		before = cmp.Or(before, after)
		after = cmp.Or(after, before)
	}
	return parseSettings(before, a.words()), parseSettings(after, b.words())
}

// parseSettings reads a configuration file, and the flags that override it.
func parseSettings(configuration string, command []string) settings {
	s := settings{}
	for line := range strings.Lines(configuration) {
		if fields := unquotedFields(line); len(fields) > 1 {
			s[strings.ToLower(fields[0])] = fields[1]
		}
	}
	for n, word := range command {
		if name, isFlag := strings.CutPrefix(strings.ToLower(word), "--"); isFlag {
			s[name] = ""
			if n+1 < len(command) && !strings.HasPrefix(command[n+1], "--") {
				s[name] = command[n+1]
			}
		}
	}
	return s
}

// words returns the words of the command line, including those of a script for sh -c.
func (d definition) words() []string {
	k := d.service.Container
	return unquotedFields(strings.Join(slices.Concat(k.Entrypoint, k.Command), " "))
}

func unquotedFields(text string) []string {
	fields := strings.Fields(text)
	for n, field := range fields {
		fields[n] = strings.Trim(field, `"';`)
	}
	return fields
}

func (d definition) configurationPath() string {
	for _, word := range d.words() {
		if path.Ext(word) == ".conf" {
			return word
		}
	}
	return ""
}

// configuration returns the text of the configuration file, or "" if the revision does not store it.
func (d definition) configuration() string {
	name := d.configurationPath()
	for _, f := range d.service.Container.Files {
		if f.Path == name {
			return f.Text
		}
	}
	for _, m := range d.service.Container.Mounts {
		rest, mounted := below(name, m.Target)
		if !mounted || d.inputs == nil {
			continue
		}
		for _, f := range d.inputs.Files {
			copied := m.Copy.ID != "" && m.Copy.ID == f.ID
			if copied || absolute(d.inputs.Dir, f.Name) == path.Join(m.Source, rest) {
				return string(f.Data)
			}
		}
	}
	return ""
}

func absolute(dir, name string) string {
	if path.IsAbs(name) {
		return name
	}
	return path.Join(dir, name)
}

// below returns name relative to dir, and reports whether name is dir or inside it.
func below(name, dir string) (rest string, inside bool) {
	return strings.CutPrefix(path.Clean(name)+"/", path.Clean(dir)+"/")
}
