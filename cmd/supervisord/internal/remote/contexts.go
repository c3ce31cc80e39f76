package remote

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	"github.com/supervisord/supervisord/internal/base/durable"
	"github.com/supervisord/supervisord/internal/base/text"
)

// Context is a named cluster.
type Context struct {
	Name string `json:"name"`
	// Hosts lists ssh URLs in the order in which they are tried.
	Hosts []string `json:"hosts"`
	// Cluster is the cluster's ID. A host of another cluster is skipped. If it is empty,
	// the first host that responds sets it.
	Cluster string `json:"cluster,omitempty"`
}

func (c Context) addresses() ([]Address, error) {
	if len(c.Hosts) == 0 {
		return nil, fmt.Errorf("context %s has no hosts", c.Name)
	}
	all := make([]Address, len(c.Hosts))
	for n, text := range c.Hosts {
		var err error
		if all[n], err = Parse(text); err != nil {
			return nil, err
		}
	}
	return all, nil
}

// Contexts is the content of the user's contexts file.
type Contexts struct {
	// Contexts is sorted by name.
	Contexts []Context `json:"contexts"`
}

// ContextsFile returns the path of the user's contexts file, or "" if the environment
// has no home directory.
func ContextsFile(lookup func(name string) (string, bool)) string {
	dir, _ := lookup("XDG_CONFIG_HOME")
	if home, _ := lookup("HOME"); dir == "" && home != "" {
		dir = filepath.Join(home, ".config")
	}
	if dir == "" {
		return ""
	}
	return filepath.Join(dir, "supervisord", "contexts.json")
}

// ReadContexts reads a contexts file. A missing or empty file has no contexts.
func ReadContexts(path string) (Contexts, error) {
	all := Contexts{Contexts: []Context{}}
	data, err := text.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) || (err == nil && len(bytes.TrimSpace(data)) == 0) {
		return all, nil
	}
	if err != nil {
		return all, fmt.Errorf("read contexts: %w", err)
	}
	if err := json.Unmarshal(data, &all); err != nil {
		if wrong, ok := errors.AsType[*json.SyntaxError](err); ok {
			line := bytes.Count(data[:wrong.Offset], []byte("\n")) + 1
			return all, fmt.Errorf("read contexts: %s:%d: expected JSON without comments or trailing commas: %w", path, line, err)
		}
		return all, fmt.Errorf("read contexts: %s: %w", path, err)
	}
	return all, nil
}

// Write replaces a contexts file.
func (all Contexts) Write(path string) error {
	if path == "" {
		return errors.New("cannot store contexts: neither HOME nor XDG_CONFIG_HOME is set")
	}
	data, err := json.MarshalIndent(all, "", "  ")
	if err == nil {
		err = durable.WriteFile(path, append(data, '\n'), 0o600)
	}
	if err != nil {
		return fmt.Errorf("write contexts: %w", err)
	}
	return nil
}

// Get returns the named context.
func (all Contexts) Get(name string) (Context, bool) {
	at := slices.IndexFunc(all.Contexts, func(c Context) bool { return c.Name == name })
	if at < 0 {
		return Context{}, false
	}
	return all.Contexts[at], true
}

// Without returns the contexts other than the named one.
func (all Contexts) Without(name string) Contexts {
	return Contexts{slices.DeleteFunc(slices.Clone(all.Contexts), func(c Context) bool { return c.Name == name })}
}

// With returns the contexts with c added or replaced.
func (all Contexts) With(c Context) Contexts {
	list := append(all.Without(c.Name).Contexts, c)
	slices.SortFunc(list, func(a, b Context) int { return strings.Compare(a.Name, b.Name) })
	return Contexts{list}
}
