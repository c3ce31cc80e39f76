package project

import (
	"bytes"
	"maps"
	"net/http"
	"path/filepath"
	"slices"
	"strings"

	"github.com/supervisord/supervisord/supervisor/compose"
	"github.com/supervisord/supervisord/supervisor/exchange"
	"github.com/supervisord/supervisord/supervisor/internal/redact"
	"github.com/supervisord/supervisord/supervisor/state"
)

// checkSecrets rejects a spec that would give the side project a secret of the main project, as when one
// checkout deploys both, unless the client confirms that. A secret that the side project has already is
// only a warning. The bundle may be nil.
func (s Side) checkSecrets(c state.Cluster, spec state.Spec, b *state.Bundle) (warnings []string, err error) {
	var checkout state.Checkout
	if b != nil && b.Checkout != nil {
		checkout = *b.Checkout
	}
	main := c.Main().Spec.Inputs
	// A project token could otherwise test its guesses of production's secrets.
	if checkout.ShareSecrets || s.own.side.Restricted && !hasDeployed(checkout.ID, main) && !hasDeployed(checkout.Person, main) {
		return nil, nil
	}
	anyValue := func(string) bool { return true }
	production, held := secretsOf(main, usedAsSecret(c.Main().Spec)), secretsOf(c.Spec.Inputs, anyValue)
	var added, kept []string
	for secret, names := range secretsOf(spec.Inputs, anyValue) {
		switch {
		case production[secret] == nil:
		case held[secret] == nil:
			added = append(added, names...)
		default:
			kept = append(kept, names...)
		}
	}
	list := func(names []string) string {
		return strings.Join(slices.Compact(slices.Sorted(slices.Values(names))), ", ")
	}
	if len(added) > 0 {
		return nil, &exchange.Error{
			Status:  http.StatusConflict,
			Message: "project " + s.own.side.Name + " would get secrets of the main project: " + list(added),
			Hint: "nothing was changed; give the project its own values, for example with --env-file FILE, " +
				"or add --share-secrets if both projects must have them",
		}
	}
	if len(kept) > 0 {
		return []string{"this project shares secrets with the main project: " + list(kept)}, nil
	}
	return copiedEnvFiles(main, spec.Inputs), nil
}

// hasDeployed reports whether a checkout, whose ID cannot be guessed, has deployed one of a revision's values.
func hasDeployed(checkout string, in *state.Inputs) bool {
	if in == nil || checkout == "" || checkout == state.PlaceCI || checkout == onHost {
		return false
	}
	isOwn := func(place string) bool { return placeHas(place, checkout) }
	return slices.ContainsFunc(slices.Collect(maps.Values(in.Provenance)), func(p state.Provenance) bool {
		return isOwn(p.Place) && p.ID != "" || slices.ContainsFunc(p.Seen, isOwn)
	})
}

// secretName is a name under which every value counts as a secret, unless it is a plain word, a path or the like.
const secretName = "secret"

// secretsOf maps each secret in a revision's inputs to the names of the variables and files that have it.
// isSecret reports whether a variable's value counts regardless of the variable's name. Values in the compose
// file itself do not count, because all projects are meant to share that file.
func secretsOf(in *state.Inputs, isSecret func(value string) bool) map[string][]string {
	secrets := map[string][]string{}
	if in == nil {
		return secrets
	}
	add := func(name string, found ...string) {
		for _, secret := range found {
			// Windows changes how a file starts and how its lines end.
			secret = strings.TrimSpace(strings.ReplaceAll(strings.TrimPrefix(secret, "\ufeff"), "\r\n", "\n"))
			if secret != "" {
				secrets[secret] = append(secrets[secret], name)
			}
		}
	}
	credentials := func(name, value string) []string {
		if isSecret(value) {
			name = secretName
		}
		return redact.Credentials(name, value)
	}
	for _, v := range in.Variables {
		add(v.Name, credentials(v.Name, v.Value)...)
	}
	isReference := func(value string) bool { return strings.Contains(value, "${") }
	for _, f := range in.Files {
		if isEnvFile(f) {
			for name, value := range compose.EnvFileValues(f.Data) {
				add(name, slices.DeleteFunc(credentials(name, value), isReference)...)
			}
		}
		if isSecretFile(f) {
			add(f.Name, append(redact.Credentials(secretName, string(f.Data)), string(f.Data))...)
		}
	}
	return secrets
}

// usedAsSecret returns a function that reports whether a spec's containers get a value as a password or a secret.
func usedAsSecret(spec state.Spec) func(value string) bool {
	var used []string
	for _, s := range spec.Services {
		for _, pair := range s.Container.Environment {
			name, value, _ := strings.Cut(pair, "=")
			used = append(used, redact.Credentials(name, value)...)
		}
		for _, f := range s.Container.Files {
			if strings.HasPrefix(f.Path, "/run/secrets/") {
				used = append(used, f.Text)
			}
		}
	}
	return func(value string) bool { return slices.Contains(used, value) }
}

func isMounted(f state.InputFile) bool {
	return f.Kind == state.InputMount || f.Kind == state.InputConfig || f.Kind == state.InputSeed
}

// isEnvFile reports whether a file has variables, for supervisord or for the application to read.
func isEnvFile(f state.InputFile) bool {
	named := filepath.Ext(f.Name) == ".env" || strings.HasPrefix(filepath.Base(f.Name), ".env.")
	return f.Kind == state.InputEnv || named && (isMounted(f) || f.Kind == state.InputSecret)
}

// isSecretFile reports whether the entire content of a file is a secret.
func isSecretFile(f state.InputFile) bool {
	named := filepath.Ext(f.Name) == ".key" && !bytes.Contains(f.Data, []byte(" PUBLIC KEY"))
	privateKey := named || bytes.Contains(f.Data, []byte("PRIVATE KEY-----"))
	return f.Kind == state.InputSecret || f.Kind == state.InputKey || isMounted(f) && privateKey
}

// copiedEnvFiles warns about the env files that equal the main project's, which may have secrets under
// names that do not show it.
func copiedEnvFiles(main, side *state.Inputs) (warnings []string) {
	for _, f := range side.Files {
		if theirs, _ := main.File(f.Name); f.Kind == state.InputEnv && len(f.Data) > 0 && bytes.Equal(f.Data, theirs.Data) {
			warnings = append(warnings, f.Name+" has the same content as in the main project, so this project gets "+
				"production's values; if they are secret, deploy with a separate file")
		}
	}
	return warnings
}
