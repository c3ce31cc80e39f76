package diff

import (
	"maps"
	"strings"

	"github.com/supervisord/supervisord/internal/decide/filekeys"
	"github.com/supervisord/supervisord/internal/state"
)

// Value is a key of the compose file whose value differs. From or To is empty if the key is absent. Both are
// empty if the value may be a secret.
type Value struct {
	Key  string `json:"key"`
	From string `json:"from,omitempty"`
	To   string `json:"to,omitempty"`
}

// addValues lists the keys that differ under the project and under its changed services.
func (d *Diff) addValues(from, to state.Spec) error {
	if from.Source == "" || to.Source == "" {
		return nil
	}
	old, err := keysOf(from)
	if err != nil {
		return err
	}
	now, err := keysOf(to)
	if err != nil {
		return err
	}
	for _, key := range compare(old, now).All() {
		v := Value{Key: key}
		isPublic := func(value string) bool { return value == "" || filekeys.IsPublic(key, value) }
		if isPublic(old[key]) && isPublic(now[key]) {
			v.From, v.To = old[key], now[key]
		}
		if !strings.HasPrefix(key, "services.") {
			d.Values = append(d.Values, v)
		}
		for n, s := range d.Services {
			var own bool
			v.Key, own = strings.CutPrefix(key, "services."+to.Services[s.Name].LocalName()+".")
			if own && s.Change == Changed && v.Key != "image" && !strings.HasPrefix(v.Key, "environment") {
				d.Services[n].Values = append(s.Values, v)
			}
		}
	}
	return nil
}

// keysOf returns the keys of a spec's compose file and its overrides, with the variables that are set.
func keysOf(spec state.Spec) (map[string]string, error) {
	keys, err := filekeys.Of(spec.Source)
	if err != nil || spec.Inputs == nil {
		return keys, err
	}
	for _, name := range spec.Inputs.Overrides {
		f, _ := spec.Inputs.File(name)
		more, err := filekeys.Of(string(f.Data))
		if err != nil {
			return nil, err
		}
		maps.Copy(keys, more)
	}
	variables := map[string]string{}
	for _, v := range spec.Inputs.Variables {
		variables[v.Name] = v.Value
	}
	filekeys.Interpolate(keys, variables)
	return keys, nil
}
