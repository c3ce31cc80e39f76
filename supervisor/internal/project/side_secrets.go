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
	if checkout.ShareSecrets || s.own.side.Restricted && !hasDeployed(checkout.ID, main) {
		return nil, nil
	}
	production, held := secretsOf(main), secretsOf(c.Spec.Inputs)
	var added, kept []string
	for secret, names := range secretsOf(spec.Inputs) {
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
	return slices.ContainsFunc(slices.Collect(maps.Values(in.Provenance)), func(p state.Provenance) bool {
		return hasSeen(p, checkout)
	})
}

// secretsOf maps each secret in a revision's inputs to the names of the variables and files that have it.
// Values in the compose file itself do not count, because all projects are meant to share that file.
func secretsOf(in *state.Inputs) map[string][]string {
	secrets := map[string][]string{}
	if in == nil {
		return secrets
	}
	variable := func(name, value string) {
		// A reference to another variable is not a secret.
		for _, secret := range redact.Credentials(name, value) {
			if !strings.Contains(secret, "${") && !strings.Contains(secret, "%24%7B") {
				secrets[secret] = append(secrets[secret], name)
			}
		}
	}
	for _, v := range in.Variables {
		variable(v.Name, v.Value)
	}
	for _, f := range in.Files {
		if f.Kind == state.InputEnv {
			for name, value := range compose.EnvFileValues(f.Data) {
				variable(name, value)
			}
		} else if content := string(bytes.TrimSpace(f.Data)); content != "" && isSecretFile(f) {
			secrets[content] = append(secrets[content], f.Name)
		}
	}
	return secrets
}

// isSecretFile reports whether the entire content of a file is a secret.
func isSecretFile(f state.InputFile) bool {
	switch f.Kind {
	case state.InputSecret, state.InputKey:
		return true
	case state.InputMount, state.InputConfig:
		return filepath.Ext(f.Name) == ".key" || bytes.Contains(f.Data, []byte("PRIVATE KEY-----"))
	}
	return false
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
