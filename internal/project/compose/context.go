package compose

import (
	"regexp"

	"go.yaml.in/yaml/v4"
)

const contextKey = "x-context"

var contextPattern = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9_.-]{0,62}$`)

// IsContextName reports whether x-context accepts a name.
func IsContextName(name string) bool { return contextPattern.MatchString(name) }

// ContextOf returns the name in the top-level x-context key of a file's text. It returns
// "" if there is none or the text is invalid. Variables are not expanded, because the key
// must mean the same cluster in every environment.
func ContextOf(text string) string {
	root, problem := decode("", []byte(text))
	if problem != nil || root.Kind != yaml.MappingNode {
		return ""
	}
	for n := 0; n+1 < len(root.Content); n += 2 {
		// A key with an anchor holds a value for reuse, whatever its name is.
		v := root.Content[n+1]
		if root.Content[n].Value == contextKey && v.Kind == yaml.ScalarNode && v.ShortTag() != "!!null" && v.Anchor == "" && IsContextName(v.Value) {
			return v.Value
		}
	}
	return ""
}

// warnIgnoredContext warns about an x-context that guards nothing. It is no error,
// because earlier versions accepted any value.
func (r *report) warnIgnoredContext(text []byte) {
	if v := r.root.get(contextKey); v != nil && !v.anchored && ContextOf(string(text)) == "" {
		r.warn(place{contextKey}, "ignored: expected the name of a context in the main file, such as prod, without variables")
	}
}
