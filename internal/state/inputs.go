package state

import (
	"fmt"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"
)

// Bundle holds the files and variables that a client sends with a compose file.
type Bundle struct {
	Files []BundleFile `json:"files,omitempty"`
	// Environment holds the variables of the client's process that the project uses.
	Environment map[string]string `json:"environment,omitempty"`
	// Overrides names the compose files to merge over the main file, in order.
	Overrides []string `json:"overrides,omitempty"`
	// Missing names the files that the client looked for and does not have.
	Missing []string `json:"missing,omitempty"`
	// Incomplete is set if the client could not resolve the project without the
	// cluster's files, so it may not have found everything that the project refers to.
	Incomplete bool `json:"incomplete,omitempty"`
	// Checkout is nil for an older client.
	Checkout *Checkout `json:"checkout,omitempty"`
}

// String omits the contents, to keep them out of logs.
func (b Bundle) String() string { return "bundle " + redacted }

// GoString returns the same as String.
func (b Bundle) GoString() string { return b.String() }

// BundleFile is one file of a project.
type BundleFile struct {
	// Name is absolute, or relative to the directory of the compose file.
	Name string `json:"name"`
	Data []byte `json:"data"`
	// Mode holds the permission bits.
	Mode uint32 `json:"mode,omitempty"`
	UID  int    `json:"uid,omitempty"`
	GID  int    `json:"gid,omitempty"`
}

// String omits the content, to keep it out of logs.
func (f BundleFile) String() string { return f.Name + " " + redacted }

// GoString returns the same as String.
func (f BundleFile) GoString() string { return f.String() }

// Inputs holds everything but the main file's text that a spec was resolved from.
type Inputs struct {
	// Dir is the directory against which relative paths were resolved.
	Dir string `json:"dir"`
	// Files and Variables are sorted by name.
	Files     []InputFile `json:"files,omitempty"`
	Variables []Variable  `json:"variables,omitempty"`
	// Overrides is as in Bundle.
	Overrides []string `json:"overrides,omitempty"`
	// Missing names the optional files that did not exist, such as .env.
	Missing []string `json:"missing,omitempty"`
	// Directories lists the stored directories and their subdirectories, sorted by name. Their files are
	// in Files. Those that are mounted have an ID.
	Directories []InputFile `json:"directories,omitempty"`
	// Provenance is keyed by "VARIABLE=FILE", of which either part may be empty. A key of the compose file takes
	// the place of a variable.
	Provenance map[string]Provenance `json:"provenance,omitempty"`
	// Unstored names the read-only mounts that must be equal on all hosts, but are not part of the
	// revision. It applies only while a project is deployed, so it is not stored.
	Unstored []string `json:"-"`
}

// InputFile is a file that is stored with a revision.
type InputFile struct {
	BundleFile
	Kind InputKind `json:"kind"`
	// ID is an HMAC of Data under a key of the cluster. A plain hash would let a short
	// password be guessed.
	ID string `json:"id"`
	// Writable is set if a container can write to the host's file, which is therefore replaced only
	// if its content is in Replaces. Replaces requires stateformat.ExactDeploys.
	Writable bool          `json:"writable,omitempty"`
	Replaces []Fingerprint `json:"replaces,omitempty" since:"24"`
	// Omitted is set in a command if Data is that of a retained file with the same ID.
	Omitted bool `json:"omitted,omitempty"`
}

// InputKind is the purpose of an InputFile.
type InputKind string

// The kinds of input files.
const (
	// InputCompose is an override, an include, or a file that the spec embeds.
	InputCompose InputKind = "compose"
	// InputEnv is .env or an env_file.
	InputEnv    InputKind = "env"
	InputSecret InputKind = "secret"
	InputConfig InputKind = "config"
	// InputMount is a single file that is bind-mounted read-only.
	InputMount InputKind = "mount"
	// InputKey is a file that the daemon reads, such as credentials.
	InputKey InputKind = "key"
	// InputSeed is the deployed content of a file that is bind-mounted writable.
	InputSeed InputKind = "seed"
)

// Variable is a variable that a project interpolates or passes to a container.
type Variable struct {
	Name  string `json:"name"`
	Value string `json:"value"`
	// ID is an HMAC of Value.
	ID     string         `json:"id"`
	Origin VariableOrigin `json:"origin"`
}

// String omits the value, to keep it out of logs.
func (v Variable) String() string { return v.Name + "=" + redacted }

// GoString returns the same as String.
func (v Variable) GoString() string { return v.String() }

// VariableOrigin is the source of a variable's value.
type VariableOrigin string

// The origins of variables.
const (
	// OriginFile is .env.
	OriginFile VariableOrigin = "file"
	// OriginProcess is the environment of the client or the daemon.
	OriginProcess VariableOrigin = "process"
)

// FileCopy identifies the copy of an InputFile that a container mounts in place of the host's file.
type FileCopy struct {
	// ID is the ID of the InputFile, which may be a directory.
	ID   string `json:"id"`
	Mode uint32 `json:"mode"`
	UID  int    `json:"uid,omitempty"`
	GID  int    `json:"gid,omitempty"`
}

// Name returns a file name that is unique to the content, mode and owner.
func (f FileCopy) Name() string { return fmt.Sprintf("%s-%o-%d-%d", f.ID, f.Mode, f.UID, f.GID) }

// File returns the file with the given name. The receiver may be nil.
func (in *Inputs) File(name string) (InputFile, bool) {
	files := in.orZero().Files
	at, found := slices.BinarySearchFunc(files, name, func(f InputFile, name string) int { return strings.Compare(f.Name, name) })
	if !found {
		return InputFile{}, false
	}
	return files[at], true
}

func (in *Inputs) orZero() Inputs {
	if in == nil {
		return Inputs{}
	}
	return *in
}

// Same reports whether two specs have the same content, text and inputs, so that
// replacing one with the other needs no revision.
func (s Spec) Same(other Spec) bool {
	a := s.Inputs.orZero()
	b := other.Inputs.orZero()
	return s.Hash == other.Hash && s.Source == other.Source && slices.Equal(a.Overrides, b.Overrides) &&
		maps.Equal(fileIDs(a), fileIDs(b)) && maps.Equal(variableIDs(a), variableIDs(b)) && s.sameSharedMounts(other) && s.sameAccess(other)
}

// sameSharedMounts distinguishes a file from its resolution before stateformat.Stages.
func (s Spec) sameSharedMounts(other Spec) bool {
	for name, service := range s.Services {
		if !slices.Equal(service.SharedMounts, other.Services[name].SharedMounts) {
			return false
		}
	}
	return true
}

func fileIDs(in Inputs) map[string]string {
	ids := map[string]string{}
	for _, f := range in.Files {
		ids[f.Name] = FileCopy{ID: f.ID, Mode: f.Mode, UID: f.UID, GID: f.GID}.Name()
	}
	return ids
}

func variableIDs(in Inputs) map[string]string {
	ids := map[string]string{}
	for _, v := range in.Variables {
		ids[v.Name] = v.ID
	}
	return ids
}

// InputChange names the variables and files that were added, removed or changed
// between two specs. Both lists are sorted.
type InputChange struct {
	Variables []string `json:"variables,omitempty"`
	Files     []string `json:"files,omitempty"`
}

// ChangedInputs compares the variables and files of two specs. Variables include the
// environment of the services that both specs have. A spec without Inputs has no
// record of its files, so none are compared.
func ChangedInputs(old, now Spec) (change InputChange) {
	for name, s := range now.Services {
		if before, ok := old.Services[name]; ok {
			change.Variables = append(change.Variables, changedKeys(environmentOf(before), environmentOf(s))...)
		}
	}
	if old.Inputs != nil && now.Inputs != nil {
		change.Variables = append(change.Variables, changedKeys(variableIDs(*old.Inputs), variableIDs(*now.Inputs))...)
		change.Files = changedKeys(fileIDs(*old.Inputs), fileIDs(*now.Inputs))
	}
	slices.Sort(change.Variables)
	change.Variables = slices.Compact(change.Variables)
	return change
}

func environmentOf(s Service) map[string]string {
	all := map[string]string{}
	for _, pair := range s.Container.Environment {
		name, value, _ := strings.Cut(pair, "=")
		all[name] = value
	}
	return all
}

// changedKeys returns the sorted keys whose values differ or that only one map has.
func changedKeys(a, b map[string]string) (keys []string) {
	for key, was := range a {
		if is, ok := b[key]; !ok || is != was {
			keys = append(keys, key)
		}
	}
	for key := range b {
		if _, ok := a[key]; !ok {
			keys = append(keys, key)
		}
	}
	slices.Sort(keys)
	return keys
}

// initialPassword matches the variables that database images read only when they
// create an empty database.
var initialPassword = regexp.MustCompile(`^(POSTGRES|POSTGRESQL|MYSQL|MARIADB|MONGO_INITDB)_([A-Z]+_)*PASSWORD(_FILE)?$`)

// PasswordWarnings returns a warning for each password of an existing database that
// differs between two specs.
func PasswordWarnings(old, now Spec) (warnings []string) {
	for _, name := range slices.Sorted(maps.Keys(now.Services)) {
		before := old.Services[name]
		s := now.Services[name]
		if !before.Stateful || before.Hash == s.Hash || (!before.isDatabase() && !strings.Contains(repository(before), "mongo")) {
			continue
		}
		was := environmentOf(before)
		is := environmentOf(s)
		for _, variable := range slices.Sorted(maps.Keys(is)) {
			earlier, had := was[variable]
			what := variable
			changed := earlier != is[variable]
			if strings.HasSuffix(variable, "_FILE") {
				what = "the password in " + is[variable]
				changed = contentAt(before.Container, earlier) != contentAt(s.Container, is[variable])
			}
			if had && changed && initialPassword.MatchString(variable) {
				warnings = append(warnings, fmt.Sprintf("%s: %s changes, but the database keeps its current password unless you have changed it there too", name, what))
			}
		}
	}
	return warnings
}

// ChangesBackupLogin reports whether a service's backups may fail until its instance is replaced. An operator
// changes the password in the server first, and the running container still has the previous one.
func ChangesBackupLogin(old, next Spec, service string) bool {
	b := next.BackupOf(service)
	usesPassword := b != nil && slices.Contains([]string{"mysql", "mariadb", EngineCommand}, b.Engine)
	return usesPassword && old.Services[service].Hash != next.Services[service].Hash && ChangesLogin(old, next, service)
}

// contentAt identifies the content of a container's file, or returns "" if the spec does
// not determine it.
func contentAt(c Container, target string) string {
	for _, f := range c.Files {
		if f.Path == path.Clean(target) {
			return f.Text
		}
	}
	m, _ := mountAt(c.Mounts, target)
	return m.Copy.ID
}
