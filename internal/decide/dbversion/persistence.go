package dbversion

import (
	"cmp"
	"fmt"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/supervisord/supervisord/internal/state"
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
			if reason, step := lossIn(c, next, s, m); reason != "" {
				return &Error{service: name, storage: m, reason: reason, step: step}
			}
			// An automatic rollback wants the keys from before the release.
			if loadsOldAppendFile(c, next, s, m) && !undoesRelease(c, s) {
				return &Error{
					service: name, storage: m, reason: "it would load the append-only file of an earlier revision, which brings old keys back",
					step: "stop the service and delete its append-only files",
				}
			}
		}
	}
	return nil
}

// Warnings names each Redis or Valkey server of next that would load an append-only file from before its time
// as a cache. Check rejects that change, so the warning is for an operator who skips the check.
func Warnings(c state.Cluster, next state.Spec) (warnings []string) {
	next = c.WithStorage(next)
	for _, name := range slices.Sorted(maps.Keys(next.Services)) {
		s := next.Services[name]
		if s.Once() || s.Hash == c.Spec.Services[name].Hash || !isRedis(s) {
			continue
		}
		for _, m := range next.DatabaseStorage(name) {
			if loadsOldAppendFile(c, next, s, m) {
				warnings = append(warnings, fmt.Sprintf("%s loads the append-only file of an earlier revision if that is still in %s, "+
					"which brings old keys back; to start empty, stop the service and delete its append-only files first", name, m.Place()))
			}
		}
	}
	return warnings
}

func loadsOldAppendFile(c state.Cluster, next state.Spec, s state.Service, m state.Mount) bool {
	target := definition{s, next.Inputs}
	if from, to := comparePersistence(writingDefinition(c, next, s, m), target, m); from.appendOnly || !to.appendOnly {
		return false
	}
	for r := range c.Releases.Values() {
		earlier := definition{c.WithStorage(r.Spec).Services[s.Name], r.Spec.Inputs}
		from, to := comparePersistence(earlier, target, m)
		if r.State == state.ReleaseHealthy && from.appendOnly && from.appendPath != "" && from.appendPath == to.appendPath {
			return true
		}
	}
	return false
}

// lossIn is lossOfKeys for the data that s finds in mount m.
func lossIn(c state.Cluster, next state.Spec, s state.Service, m state.Mount) (reason, step string) {
	writer := writingDefinition(c, next, s, m)
	target := definition{s, next.Inputs}
	if isCache(target, m) && !undoesRelease(c, s) {
		return "", ""
	}
	if reason, step = lossOfKeys(comparePersistence(writer, target, m)); reason != "" {
		return reason, step
	}
	// The active definition may never have become ready, although the operator has prepared the files for it.
	active := definition{c.Spec.Services[s.Name], c.Spec.Inputs}
	if _, taken := lossOfKeys(comparePersistence(writer, active, m)); taken == "" {
		return "", ""
	}
	return lossOfKeys(comparePersistence(active, target, m))
}

// isCache reports whether a definition declares its keys dispensable: it has no backups and no append-only
// file, and it either saves nothing or may evict any key.
func isCache(d definition, m state.Mount) bool {
	own := parseSettings(d.configuration(), d.words())
	saves := own.in(d.service.Container, m)
	evicts := strings.HasPrefix(strings.ToLower(own["maxmemory-policy"]), "allkeys-")
	return d.service.Backup == nil && !saves.appendOnly && (!saves.snapshots || evicts)
}

// undoesRelease reports whether s is the definition to which an automatic rollback would return.
func undoesRelease(c state.Cluster, s state.Service) bool {
	good, _ := c.Releases.Get(state.ReleaseKey(c.Rollout.Good))
	return c.Rollout.Revision != 0 && c.WithStorage(good.Spec).Services[s.Name].Hash == s.Hash
}

// writingDefinition is like lastDefinition, but prefers the record of the storage. A server also
// writes during a release that never becomes healthy.
func writingDefinition(c state.Cluster, next state.Spec, s state.Service, m state.Mount) definition {
	if hash := lastWriter(c, next, s, m).Definition; hash != "" {
		for _, spec := range c.RetainedSpecs() {
			if old := c.WithStorage(spec).Services[s.Name]; old.Hash == hash {
				return definition{old, spec.Inputs}
			}
		}
	}
	return lastDefinition(c, next, s, m)
}

// comparePersistence returns how two definitions save keys in the storage of m.
func comparePersistence(a, b definition, m state.Mount) (from, to persistence) {
	before, after := comparableSettings(a, b)
	return before.in(a.service.Container, m), after.in(b.service.Container, m)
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
	case !to.appendOnly && !to.snapshots:
		return "it would save nothing, and every restart would take it back to its last snapshot",
			"to give up the keys, stop the service and delete its snapshot and its append-only files"
	case moved:
		return "it would look for them in another file", "stop the service and move its files to the new path, without changing appendonly"
	case to.appendOnly && !from.appendOnly:
		return "with appendonly, it ignores its snapshot",
			"send CONFIG SET appendonly yes to the running server, and wait until INFO persistence shows " +
				"aof_rewrite_in_progress:0, aof_rewrite_scheduled:0 and aof_last_bgrewrite_status:ok"
	case !to.appendOnly && from.appendOnly:
		// Even a server with save points writes no snapshot if it crashes or is killed.
		return "without appendonly, it loads its snapshot, which may be older",
			"stop the services that write to it, and send SAVE to the running server"
	}
	return "", ""
}

// settings maps each directive of a server to its first argument.
type settings map[string]string

func (s settings) in(k state.Container, storage state.Mount) persistence {
	at := slices.IndexFunc(k.Mounts, func(m state.Mount) bool { return sameStorage(m, storage) })
	if at < 0 {
		return persistence{}
	}
	m := k.Mounts[at]
	save, set := s["save"]
	p := persistence{appendOnly: strings.EqualFold(s["appendonly"], "yes"), snapshots: !set || save != ""}
	if dir, inside := below(absolute(cmp.Or(k.WorkingDir, m.Target), s["dir"]), m.Target); inside {
		p.snapshotPath = path.Join(dir, cmp.Or(s["dbfilename"], "dump.rdb"))
		p.appendPath = path.Join(dir, cmp.Or(s["appenddirname"], "appendonlydir"), cmp.Or(s["appendfilename"], "appendonly.aof"))
	}
	return p
}

// comparableSettings returns the settings of two definitions. If both name the same configuration file, and
// one revision does not store it, the file counts as unchanged.
func comparableSettings(a, b definition) (from, to settings) {
	before := a.configuration()
	after := b.configuration()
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

var shellVariable = regexp.MustCompile(`\$(?:\w+|\{[^}]*\})`)

// words returns the words of the command line, including those of a script for sh -c, and
// the flags that the image's start script takes from variables.
func (d definition) words() []string {
	k := d.service.Container
	line := shellVariable.ReplaceAllStringFunc(strings.Join(slices.Concat(k.Entrypoint, k.Command), " "), func(reference string) string {
		return d.variable(strings.Trim(reference, "${}"))
	})
	switch image := cmp.Or(k.Named, k.Image); {
	case strings.Contains(image, "bitnami") && !strings.Contains(line, "-server"):
		appendOnly := cmp.Or(d.variable("REDIS_AOF_ENABLED"), d.variable("VALKEY_AOF_ENABLED"), "yes")
		line = strings.Join([]string{"--appendonly", appendOnly, d.variable("REDIS_EXTRA_FLAGS"), d.variable("VALKEY_EXTRA_FLAGS"), line}, " ")
	case strings.Contains(image, "redis-stack") && line == "":
		line = d.variable("REDIS_ARGS")
	case strings.Contains(image, "valkey"):
		line += " " + d.variable("VALKEY_EXTRA_FLAGS")
	}
	return unquotedFields(line)
}

// variable returns the value of NAME or NAME:-DEFAULT in the container's environment.
func (d definition) variable(reference string) string {
	name, fallback, _ := strings.Cut(reference, ":-")
	for _, pair := range d.service.Container.Environment {
		if value, found := strings.CutPrefix(pair, name+"="); found {
			return cmp.Or(value, fallback)
		}
	}
	return fallback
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
	return d.withIncludes(d.configurationPath(), map[string]bool{})
}

// withIncludes returns the text of a file with the files that it includes. It skips the files in seen.
func (d definition) withIncludes(name string, seen map[string]bool) string {
	seen[name] = true
	var text strings.Builder
	for line := range strings.Lines(d.file(name)) {
		if fields := unquotedFields(line); len(fields) == 2 && strings.EqualFold(fields[0], "include") && !seen[fields[1]] {
			line = d.withIncludes(fields[1], seen) + "\n"
		}
		text.WriteString(line)
	}
	return text.String()
}

// file returns the text of a file in the container, or "" if the revision does not store it.
func (d definition) file(name string) string {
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
