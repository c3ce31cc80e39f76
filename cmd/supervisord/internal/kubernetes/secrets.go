package kubernetes

import (
	"cmp"
	"encoding/base64"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/supervisord/supervisord/internal/project/compose"
	"github.com/supervisord/supervisord/internal/state"
)

// SecretFiles returns the paths of the host files that become entries of
// Secrets.
func SecretFiles(spec state.Spec) []string {
	var paths []string
	for _, s := range spec.Services {
		for _, m := range s.Container.Mounts {
			if isSecretFile(m) {
				paths = append(paths, m.Source)
			}
		}
	}
	slices.Sort(paths)
	return slices.Compact(paths)
}

func isSecretFile(m state.Mount) bool {
	return m.Type == "bind" && m.ReadOnly && m.MustExist && strings.HasPrefix(m.Target, "/run/secrets/")
}

// variable is a variable whose value is secret.
type variable struct{ name, value string }

// hidden returns the secret variables of a substitution, longest value first.
func (c *converter) hidden(sub compose.Substitution) (all []variable) {
	for name, value := range sub.Variables {
		// supervisord defines the first three itself.
		if !slices.Contains(append([]string{"PWD", "HOME", "COMPOSE_PROJECT_NAME"}, c.Public...), name) {
			all = append(all, variable{name, value})
		}
	}
	slices.SortFunc(all, func(a, b variable) int { return cmp.Or(len(b.value)-len(a.value), cmp.Compare(a.name, b.name)) })
	return all
}

// hiddenIn returns the secret variables that are part of a value from one of a
// service's keys.
func (c *converter) hiddenIn(key, value string) (all []variable) {
	value = strings.ToLower(value)
	for _, sub := range c.Substitutions {
		// The loader splits values, changes their case and makes paths absolute.
		text := strings.ToLower(sub.Text)
		if sub.Key != key || (key != "volumes" && !strings.Contains(text, value) && !strings.Contains(value, text)) {
			continue
		}
		for _, v := range c.hidden(sub) {
			if secret := strings.ToLower(v.value); strings.Contains(value, secret) {
				all = append(all, v)
			} else if value != "" && strings.Contains(secret, value) && !strings.Contains(strings.ToLower(sub.Raw), value) {
				all = append(all, variable{v.name, value})
			}
		}
	}
	return all
}

// text returns a value that Kubernetes cannot read from a Secret. Unless secrets
// are included, the values of variables in it are replaced by ${NAME}. key is
// the service's key that the value is from.
func (s *service) text(key, value string) string {
	hidden := s.hiddenIn(key, value)
	if s.IncludeSecrets || len(hidden) == 0 {
		return value
	}
	var patterns []string
	for _, v := range hidden {
		patterns = append(patterns, regexp.QuoteMeta(strings.ToValidUTF8(v.value, "\uFFFD")))
	}
	return regexp.MustCompile("(?i)"+strings.Join(patterns, "|")).ReplaceAllStringFunc(value, func(found string) string {
		v := hidden[max(0, slices.IndexFunc(hidden, func(v variable) bool { return strings.EqualFold(v.value, found) }))]
		s.note(key, "contains the placeholder ${%s}; replace it, or pass --public %s if its value is not secret", v.name, v.name)
		return "${" + v.name + "}"
	})
}

func (s *service) texts(key string, values []string) (out []string) {
	for _, value := range values {
		out = append(out, s.text(key, value))
	}
	return out
}

// secretArgument reports whether an argument of a command contains any part of
// a secret variable.
func (s *service) secretArgument(key string, argv []string, arg string) bool {
	return len(s.hiddenIn(key, arg)) > 0 || slices.ContainsFunc(s.Substitutions, func(sub compose.Substitution) bool {
		// Splitting a command line removes quotes and backslashes from values.
		return sub.Key == key && len(sub.Words) > 0 && len(s.hidden(sub)) > 0 && slices.Equal(sub.Words, argv) && !strings.Contains(sub.Raw, arg)
	})
}

// arguments returns a command's arguments. Kubernetes fills in those with secret
// variables from the service's Secret.
func (s *service) arguments(key string, argv []string) (out []string) {
	for n, arg := range argv {
		if s.secretArgument(key, argv, arg) {
			out = append(out, "$("+s.secretVariable(fmt.Sprintf("SUPERVISORD_%s_%d", strings.ToUpper(key), n), arg)+")")
		} else {
			out = append(out, literal(arg))
		}
	}
	return out
}

// literal escapes a value in which Kubernetes would expand $(NAME).
func literal(value string) string {
	if strings.Contains(value, "$(") || strings.Contains(value, "$$") {
		return strings.ReplaceAll(value, "$", "$$")
	}
	return value
}

// variableForm matches the names of variables that all supported versions of Kubernetes accept.
var variableForm = regexp.MustCompile(`^[-._a-zA-Z][-._a-zA-Z0-9]*$`)

// environment converts the container's variables. All count as secret unless
// they are listed as public, because passwords are often written into the file.
func (s *service) environment() {
	for _, pair := range s.Container.Environment {
		name, value, _ := strings.Cut(pair, "=")
		if name = s.text("environment", name); !variableForm.MatchString(name) {
			s.note("environment", "the name %q requires Kubernetes 1.32 or later", name)
		}
		if value == "" || slices.Contains(s.Public, name) {
			s.env = append(s.env, obj("name", name, "value", literal(value)))
		} else {
			s.secretVariable(name, value)
		}
	}
}

// secretVariable adds a variable that is read from the service's Secret, and
// returns its name.
func (s *service) secretVariable(name, value string) string {
	s.env = append(s.env, obj("name", name, "valueFrom", obj("secretKeyRef", obj("name", s.name, "key", s.secretEntry(name, value)))))
	return name
}

var notInSecretKey = regexp.MustCompile(`[^-._a-zA-Z0-9]+|^\.+`)

// secretEntry adds an entry to the service's Secret and returns its key.
func (s *service) secretEntry(name, value string) string {
	key := notInSecretKey.ReplaceAllString(name, "_")
	for _, taken := s.secret[key]; taken; _, taken = s.secret[key] {
		key += "_"
	}
	s.secret[key] = value
	return key
}

// addSecret writes the service's Secret if secrets are included. An empty Secret
// is not written instead, because applying it would overwrite the real one.
func (s *service) addSecret() {
	if len(s.secret) == 0 {
		return
	}
	if !s.IncludeSecrets {
		s.note("", "create the Secret %s with the keys %s, or pass --include-secrets", s.name, strings.Join(slices.Sorted(maps.Keys(s.secret)), ", "))
		return
	}
	data := map[string]string{}
	for key, value := range s.secret {
		data[key] = base64.StdEncoding.EncodeToString([]byte(value))
	}
	s.add("v1", "Secret", s.metadata(), obj("data", sorted(data)))
}
