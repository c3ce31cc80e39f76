// Package filekeys reads a compose file as a flat list of keys, as its author wrote them. It is pure.
package filekeys

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/template"
	"go.yaml.in/yaml/v4"
)

// Of maps each key of a valid compose file, such as services.web.deploy.replicas, to its text. A list is one
// value, unless it is another form of a mapping. Aliases and merge keys are resolved, so the top-level extensions that hold anchors are omitted.
func Of(text string) (map[string]string, error) { return read(text, nil) }

// WithEntries is like Of, but each entry of a list whose order does not matter is a key of its own. Such a key
// is the list's key, followed by the entry's ID in brackets.
func WithEntries(text string, id func(entry []byte) string) (map[string]string, error) {
	return read(text, id)
}

// ListOf returns the key of the list if a key is an entry, and otherwise the key itself.
func ListOf(key string) string {
	list, _, _ := strings.Cut(key, "[")
	return list
}

func read(text string, id func([]byte) string) (map[string]string, error) {
	var file yaml.Node
	if err := yaml.Unmarshal([]byte(text), &file); err != nil {
		return nil, fmt.Errorf("read the keys of the compose file: %w", err)
	}
	keys := map[string]string{}
	for _, root := range file.Content {
		for name, value := range fields(root) {
			if name == "x-supervisor" || !strings.HasPrefix(name, "x-") {
				add(keys, name, value, id)
			}
		}
	}
	return keys, nil
}

// Interpolate replaces the variables in the values of keys. A key that no service uses may lack a required
// variable, and stays as it is written.
func Interpolate(keys, variables map[string]string) {
	lookUp := func(name string) (string, bool) {
		value, set := variables[name]
		return value, set
	}
	for key, text := range keys {
		if value, err := template.SubstituteWithOptions(text, lookUp, template.WithoutLogging); err == nil {
			keys[key] = value
		}
	}
}

var (
	assignments = regexp.MustCompile(`\.(environment|labels|args|sysctls|annotations)$`)
	ordered     = regexp.MustCompile(`\.(command|entrypoint|test|exec|post_start|pre_stop)$`)
)

func add(keys map[string]string, key string, n *yaml.Node, id func([]byte) string) {
	n = resolved(n)
	inside, isList := fields(n), n.Kind == yaml.SequenceNode
	switch {
	case isList && assignments.MatchString(key):
		for _, entry := range n.Content {
			name, value, _ := strings.Cut(textOf(entry), "=")
			keys[key+"."+name] = value
		}
	case isList && id != nil && !ordered.MatchString(key):
		for _, entry := range n.Content {
			keys[key+"["+id([]byte(textOf(entry)))+"]"] = textOf(entry)
		}
	case len(inside) == 0:
		keys[key] = textOf(n)
	}
	for name, value := range inside {
		add(keys, key+"."+name, value, id)
	}
}

func resolved(n *yaml.Node) *yaml.Node {
	if n.Kind == yaml.AliasNode {
		return n.Alias
	}
	return n
}

// fields returns the fields of a mapping, or nothing for another node.
func fields(n *yaml.Node) map[string]*yaml.Node {
	own, merged := map[string]*yaml.Node{}, map[string]*yaml.Node{}
	if n = resolved(n); n.Kind != yaml.MappingNode {
		return own
	}
	for pair := range slices.Chunk(n.Content, 2) {
		name, value := resolved(pair[0]).Value, resolved(pair[1])
		switch {
		case name != "<<":
			own[name] = value
		case value.Kind == yaml.SequenceNode:
			for _, source := range slices.Backward(value.Content) {
				maps.Copy(merged, fields(source))
			}
		default:
			maps.Copy(merged, fields(value))
		}
	}
	maps.Copy(merged, own)
	return merged
}

func textOf(n *yaml.Node) string {
	var parts []string
	switch n = resolved(n); n.Kind {
	case yaml.SequenceNode:
		for _, item := range n.Content {
			parts = append(parts, textOf(item))
		}
		return "[" + strings.Join(parts, ", ") + "]"
	case yaml.MappingNode:
		inside := fields(n)
		for _, name := range slices.Sorted(maps.Keys(inside)) {
			parts = append(parts, name+": "+textOf(inside[name]))
		}
		return "{" + strings.Join(parts, ", ") + "}"
	}
	return n.Value
}

var (
	// public matches the keys whose values any reader of the status can see or infer.
	public = regexp.MustCompile(`^services\..+?\.(image|restart|scale|cpus|mem_limit|mem_reservation|ports|expose|stop_grace_period|` +
		`depends_on(\..+)?|deploy\.(replicas|mode|(resources|update_config|placement)\..+)|x-deploy\..+|x-schedule(\.[a-z]+)?|` +
		`x-ingress\.(hosts|paths|tls|protocol|balance|health\.type)|x-backup\.(schedule|engine|verify))$`)
	// tuning matches the keys that are public if their value is a quantity.
	tuning   = regexp.MustCompile(`^(services\..+?\.(x-autoscale|x-ingress|x-backup|healthcheck)|x-supervisor)\.`)
	quantity = regexp.MustCompile(`^(true|false|on|off|auto|never|(\d+(\.\d+)? ?[a-zA-Z%/]{0,3}){1,2})$`)
	// freeForm matches the keys whose names or values are the user's own.
	freeForm = regexp.MustCompile(`(?i)\.(environment|labels|args|\w*headers)(\.|$)|pass|token|secret|key|url`)
)

// IsPublic reports whether a value may be shown to someone who cannot read the compose file.
func IsPublic(key, value string) bool {
	// A service may have any name.
	setting := key
	if rest, ok := strings.CutPrefix(key, "services."); ok {
		_, setting, _ = strings.Cut(rest, ".")
	}
	return !freeForm.MatchString("."+setting) && (public.MatchString(key) || (tuning.MatchString(key) && quantity.MatchString(value)))
}
