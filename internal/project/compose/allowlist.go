package compose

import (
	"path"
	"slices"
	"strings"
)

// allowlist limits a preview, or a project that a project token deploys, to the keys whose rows set previews:
//
//   - A declared preview ignores the other keys unless its declaration grants them, so that production's
//     file works unchanged. A value that is not allowed is an error.
//   - For a project token, every other key or value is an error.
//   - In any other preview, they cause a warning. The cluster rejects what a permanent project uses too.
type allowlist struct {
	*report
	// allowed maps the pattern of each allowed mapping to its allowed keys. restrictValues limits some of their values.
	allowed map[string][]string
	// known is the set of the paths of all keys. Other tools' extensions and free-form keys are not in it.
	known map[string]bool
}

func newAllowlist(r *report) *allowlist {
	a := &allowlist{r, map[string][]string{}, map[string]bool{}}
	keys, denied := Keys(), map[string]bool{}
	for _, k := range keys {
		a.known[k.Pattern()] = true
		if !k.Previews {
			denied[k.Pattern()] = true
		}
	}
	for _, k := range keys {
		a.allow(strings.Split(k.Pattern(), "."), denied)
	}
	// The options of a log driver are free-form, so they have no rows.
	a.allowed[strings.TrimSuffix(logOptions, ".")] = []string{"compress", "max-file", "max-size", "mode", "tag"}
	return a
}

// allow adds each part of a key's pattern to the mapping that has it, up to the first part that is denied.
func (a *allowlist) allow(parts []string, denied map[string]bool) {
	for n, name := range parts {
		if denied[strings.Join(parts[:n+1], ".")] {
			return
		}
		if parent := strings.Join(parts[:n], "."); !slices.Contains(a.allowed[parent], name) {
			a.allowed[parent] = append(a.allowed[parent], name)
		}
	}
}

// child returns the path of a key in the mapping with a path, and whether the key is allowed.
func (a *allowlist) child(path, name string) (child string, allowed bool) {
	if slices.Contains(a.allowed[path], anyName) {
		name = anyName
	}
	return strings.TrimPrefix(path+"."+name, "."), slices.Contains(a.allowed[path], name)
}

// pathOf returns the path of the first key in p that is not allowed, or else that of p.
func (a *allowlist) pathOf(p place) (path string, allowed bool) {
	for _, name := range p {
		if strings.HasPrefix(name, "[") {
			continue
		}
		if path, allowed = a.child(path, name); !allowed {
			break
		}
	}
	return path, allowed
}

// logOptions starts the paths of free-form keys of which only some are allowed.
const logOptions = "services." + anyName + ".logging.options."

// grantFor returns the name by which a declaration grants the key with a path.
func grantFor(path string) string {
	if strings.HasPrefix(path, logOptions) {
		return "logging.options"
	}
	// Only the entries with a dir need a grant.
	path = strings.Replace(path, ".x-ingress.files.dir", ".x-ingress.files", 1)
	return strings.ReplaceAll(strings.TrimPrefix(path, "services."+anyName+"."), "."+anyName, "")
}

func (a *allowlist) grants(path string) bool {
	if a.side.Declared == nil {
		return false
	}
	grant := grantFor(path)
	// The name of an external network or volume says which one it is.
	resource, named := strings.CutSuffix(grant, ".name")
	return slices.Contains(a.side.Declared.Allow, grant) || (named && slices.Contains(a.side.Declared.Allow, resource+".external"))
}

// checkGrants checks x-supervisor.previews.allow.
func (a *allowlist) checkGrants(p place, grants []string) {
	names := map[string]bool{grantFor(logOptions): true}
	for key := range a.known {
		first, _ := a.pathOf(strings.Split(key, "."))
		names[grantFor(first)] = true
	}
	for n, grant := range grants {
		if _, err := path.Match(grant, ""); err != nil || (!isPathGrant(grant) && !names[grant]) {
			a.path(p.child(index(n)), "not a key or a path", "a key such as cap_add, x-ingress.nginx or networks.external, or a host path")
		}
	}
}

// ignores returns the reason why a declared preview ignores the key at p, or "".
func (a *allowlist) ignores(p place) string {
	if a == nil || a.side.Declared == nil {
		return ""
	}
	if path, allowed := a.pathOf(p); !allowed && (a.known[path] || strings.HasPrefix(path, logOptions)) && !a.grants(path) {
		return "a preview has this key only with " + grantFor(path) + " in x-supervisor.previews.allow"
	}
	return ""
}

// deny reports something that the allowlist does not have. subject ends in "is", or is empty for a key.
// grant is what a declaration would have to list.
func (a *allowlist) deny(p place, key *value, subject, want, grant string) {
	problem := subject + "not allowed with a token that is limited to projects"
	switch {
	case a.side.Declared != nil && grant != "":
		problem = subject + "not allowed in a preview"
		want = strings.TrimPrefix(want+", or "+grant+" in x-supervisor.previews.allow", ", or ")
	case a.side.Declared != nil:
		problem = subject + "not allowed in a preview"
	case !a.side.Restricted:
		a.warn(p, subject+"not isolated from production; a preview that x-supervisor.previews declares needs a grant for this")
		return
	}
	if key != nil {
		a.key(p, key, problem, want)
	} else {
		a.path(p, problem, want)
	}
}

// restrictKeys reports the keys that are not allowed. The tree has all files, anchors, variables and
// extended services resolved.
func (b *builder) restrictKeys() {
	root := b.root.withoutKeys()
	if all := root.get("services"); all != nil {
		// The loader resolves extends separately, so a disabled service may still contribute keys.
		extends := slices.ContainsFunc(all.names, func(name string) bool { return all.get(name).get("extends") != nil })
		root.set("services", mapped(all, func(name string, service *value) *value {
			if extends || b.enabled(name) {
				return service
			}
			return nil
		}))
	}
	b.allowlist.check("", nil, root)
}

// check checks the value at p, whose pattern is path.
func (a *allowlist) check(path string, p place, v *value) {
	for i, item := range v.items {
		a.check(path, p.child(index(i)), item)
	}
	for _, name := range v.names {
		switch child, allowed := a.child(path, name); {
		case allowed:
			a.check(child, p.child(name), v.fields[name])
		case a.grants(child):
		case a.known[child]:
			a.deny(p.child(name), v.fields[name], "", "", grantFor(child))
		case len(a.allowed[path]) > 0 && !strings.HasPrefix(name, "x-"):
			a.deny(p.child(name), v.fields[name], "", "", "")
		}
	}
}
