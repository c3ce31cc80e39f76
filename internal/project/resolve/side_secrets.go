package resolve

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"path/filepath"
	"slices"
	"strings"

	"github.com/supervisord/supervisord/internal/base/text"
	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/project/compose"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/state/redact"
)

// checkSecrets rejects a spec that would give a side project the values of another project, as when one
// checkout deploys both. A permanent side project is compared with the secrets of the main project. A preview
// is compared with the secrets and external databases of all permanent projects. A value that the side
// project has already is only a warning. The bundle may be nil.
func (s Side) checkSecrets(c state.Cluster, spec state.Spec, b *state.Bundle) (warnings []string, err error) {
	var checkout state.Checkout
	if b != nil && b.Checkout != nil {
		checkout = *b.Checkout
	}
	side := s.own.side
	main := c.Main().Spec.Inputs
	// The check confirms guesses, so a project token gets it only where unreviewed code runs.
	if !side.Preview && side.Restricted && !hasDeployed(checkout.ID, main) && !hasDeployed(checkout.Person, main) {
		return nil, nil
	}
	given := s.valuesGiven(spec)
	held := s.valuesGiven(c.Spec)
	shared := sharedValues(c)
	for _, other := range s.protected(c) {
		owner := "project " + other.Scope()
		if other.Scope() == "" {
			owner = "the main project"
		}
		var added, kept, entries []string
		for value, names := range valuesOwned(other.Spec) {
			// A declaration shares by name. Without one, only production's keys and databases are rejected.
			isKey := value.kind == credential && !checkout.ShareSecrets
			reachesProduction := other.Scope() == "" && (isKey || value.kind == externalDatabase)
			switch {
			case shared[value] != nil, given[value] == nil:
			case held[value] != nil, side.Declared == nil && !reachesProduction:
				kept = append(kept, given[value]...)
			default:
				added, entries = append(added, given[value]...), append(entries, shareEntry(c, other.Scope(), names))
			}
		}
		if len(added) > 0 {
			return nil, s.denial(owner, added, entries, checkout.ShareSecrets)
		}
		if len(kept) > 0 {
			warnings = append(warnings, "this project shares secrets with "+owner+": "+listOf(kept))
		}
	}
	if len(warnings) == 0 && side.Declared == nil && !checkout.ShareSecrets {
		warnings = copiedEnvFiles(main, spec.Inputs)
	}
	return warnings, nil
}

// shareEntry returns what x-supervisor.previews.share must list to allow a value that a project has under the names.
func shareEntry(c state.Cluster, project string, names []string) string {
	if _, owner := c.Declaration(); project != owner {
		return cmp.Or(project, c.Main().Spec.Project) + "." + slices.Min(names)
	}
	return slices.Min(names)
}

func (s Side) denial(owner string, names, entries []string, confirmed bool) error {
	hint := "give the project its own values, for example with --env-file FILE"
	if !confirmed {
		hint += ", or add --share-secrets if both projects must have them"
	}
	if side := s.own.side; side.Declared != nil {
		hint = "put the preview's own secrets and database addresses into .env.preview; if both projects must have them, add " +
			listOf(entries) + " to x-supervisor.previews.share"
	} else if side.Preview {
		hint += "; only x-supervisor.previews.share allows a database of the main project"
	}
	return &exchange.Error{
		Status: http.StatusConflict, Hint: "nothing was changed; " + hint,
		Message: "project " + s.own.side.Name + " would get secrets of " + owner + ": " + listOf(names),
	}
}

func listOf(names []string) string {
	return strings.Join(slices.Compact(slices.Sorted(slices.Values(names))), ", ")
}

// protected returns the views of the projects whose values the side project must not get.
func (s Side) protected(c state.Cluster) []state.Cluster {
	views := []state.Cluster{c.Main()}
	for name, p := range c.Projects.All() {
		if s.own.side.Preview && !p.IsPreview() {
			views = append(views, c.In(name))
		}
	}
	return views
}

// sharedValues returns the values that the declaration of a preview shares. The names are those in the
// permanent project, so a preview cannot get another value by renaming it.
func sharedValues(c state.Cluster) sensitiveValues {
	shared := sensitiveValues{}
	d, owner := c.Declaration()
	if d == nil {
		return shared
	}
	byProject := map[string][]string{}
	for _, name := range d.Share {
		from := owner
		if project, rest, qualified := strings.Cut(name, "."); qualified {
			if p, exists := c.Projects.Get(project); exists && !p.IsPreview() {
				from = project
				name = rest
			} else if project == c.Main().Spec.Project {
				from = ""
				name = rest
			}
		}
		byProject[from] = append(byProject[from], filepath.Clean(name))
	}
	for project, listed := range byProject {
		for value, names := range valuesOwned(c.In(project).Spec) {
			if slices.ContainsFunc(names, func(name string) bool { return slices.Contains(listed, name) }) {
				shared[value] = names
			}
		}
	}
	return shared
}

// hasDeployed reports whether a checkout, whose ID cannot be guessed, has deployed one of a revision's values.
func hasDeployed(checkout string, in *state.Inputs) bool {
	if in == nil || checkout == "" || checkout == state.PlaceCI || checkout == onHost {
		return false
	}
	isOwn := func(place string) bool { return placeHas(place, checkout) }
	return slices.ContainsFunc(slices.Collect(maps.Values(in.Provenance)), func(p state.Provenance) bool {
		return (isOwn(p.Place) && p.ID != "") || slices.ContainsFunc(p.Seen, isOwn)
	})
}

// valueKind is the reason why a value is sensitive.
type valueKind int

const (
	credential valueKind = iota
	// weakPassword is a password that is also an ordinary word, so it counts only where it is used as a password.
	weakPassword
	// generatedValue looks like a key, although its name does not say so.
	generatedValue
	externalDatabase
)

type sensitiveValue struct {
	kind valueKind
	text string
}

// sensitiveValues maps values to the names of the variables and files that have them.
type sensitiveValues map[sensitiveValue][]string

func (v sensitiveValues) add(kind valueKind, name string, found ...string) {
	for _, content := range found {
		// Windows changes how a file starts and how its lines end.
		content = strings.TrimSpace(strings.ReplaceAll(text.Decode(content), "\r\n", "\n"))
		if key := (sensitiveValue{kind, content}); content != "" {
			v[key] = append(v[key], name)
		}
	}
}

// valuesOwned returns the values that a permanent project keeps to itself.
func valuesOwned(spec state.Spec) sensitiveValues {
	values := secretsOf(spec.Inputs, usedAsSecret(spec))
	var public strings.Builder
	public.WriteString(spec.Source)
	for _, s := range spec.Services {
		public.WriteString("\n" + s.Container.Image + "\n" + s.Container.Named)
	}
	maps.DeleteFunc(values, func(v sensitiveValue, _ []string) bool {
		return v.kind != credential && strings.Contains(public.String(), v.text)
	})
	for _, e := range ownedEndpoints(spec) {
		values.add(externalDatabase, e.name, e.id())
	}
	return values
}

// valuesGiven returns the values of a side project that may be another project's.
func (s Side) valuesGiven(spec state.Spec) sensitiveValues {
	values := secretsOf(spec.Inputs, func(string) bool { return true })
	if !s.own.side.Preview {
		maps.DeleteFunc(values, func(v sensitiveValue, _ []string) bool { return v.kind != credential })
		return values
	}
	for _, e := range usedEndpoints(spec) {
		values.add(externalDatabase, e.name, e.id(), e.host+"/"+anyDatabase)
	}
	// A preview must not get what looks like a key under any name.
	for value, names := range maps.Clone(values) {
		if value.kind == credential {
			values[sensitiveValue{generatedValue, value.text}] = names
		}
	}
	return values
}

// secretName is a name under which every value counts as a secret, unless it is a plain word, a path or the like.
const secretName = "secret"

// secretsOf returns the secrets in a revision's inputs. isSecret reports whether a variable's value counts
// regardless of the variable's name. Values in the compose file itself do not count, because all projects
// are meant to share that file.
func secretsOf(in *state.Inputs, isSecret func(value string) bool) sensitiveValues {
	secrets := sensitiveValues{}
	if in == nil {
		return secrets
	}
	variable := func(name, value string, ignore func(string) bool) {
		as := name
		if isSecret(value) {
			as = secretName
		}
		found := redact.Credentials(as, value)
		secrets.add(credential, name, slices.DeleteFunc(slices.Clone(found), ignore)...)
		secrets.add(weakPassword, name, slices.DeleteFunc(redact.WeakPasswords(name, value), ignore)...)
		if len(found) == 0 && redact.LooksGenerated(name, value) && !ignore(value) {
			secrets.add(generatedValue, name, value)
		}
	}
	for _, v := range in.Variables {
		variable(v.Name, v.Value, func(string) bool { return false })
	}
	for _, f := range in.Files {
		if isEnvFile(f) {
			for name, value := range compose.EnvFileValues(f.Data) {
				variable(name, value, func(value string) bool { return strings.Contains(value, "${") })
			}
		}
		if isSecretFile(f) {
			secrets.add(credential, f.Name, append(redact.Credentials(secretName, string(f.Data)), string(f.Data))...)
		}
	}
	return secrets
}

// usedAsSecret returns a function that reports whether a spec's containers get a value as a password or a secret.
func usedAsSecret(spec state.Spec) func(value string) bool {
	var used []string
	for _, s := range spec.Services {
		pairs := s.Container.Environment
		for _, h := range slices.Concat(s.Container.PostStart, s.Container.PreStop) {
			pairs = slices.Concat(pairs, h.Environment)
		}
		for _, pair := range pairs {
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
	return f.Kind == state.InputEnv || (named && (isMounted(f) || f.Kind == state.InputSecret))
}

// isSecretFile reports whether the entire content of a file is a secret.
func isSecretFile(f state.InputFile) bool {
	named := filepath.Ext(f.Name) == ".key" && !bytes.Contains(f.Data, []byte(" PUBLIC KEY"))
	privateKey := named || bytes.Contains(f.Data, []byte("PRIVATE KEY-----"))
	return f.Kind == state.InputSecret || f.Kind == state.InputKey || (isMounted(f) && privateKey)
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

// CheckImageFiles applies checkSecrets to files in an image of a resolved spec. The bundle may be nil.
func (s Side) CheckImageFiles(c state.Cluster, spec state.Spec, b *state.Bundle, image string, files []state.InputFile) error {
	own := *spec.Inputs
	for _, f := range files {
		with := own
		with.Files = append(slices.Clip(own.Files), f)
		spec.Inputs = &with
		_, err := s.checkSecrets(c, spec, b)
		if e, denied := errors.AsType[*exchange.Error](err); denied {
			e.Message = fmt.Sprintf("the image %s contains %q, so %s", image, f.Name, e.Message)
			e.Hint = "nothing was changed; give the preview its own image with --build, or add that file to .dockerignore and build the image again"
		}
		if err != nil {
			return err
		}
	}
	return nil
}
