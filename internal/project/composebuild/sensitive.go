package composebuild

import (
	"fmt"
	"slices"
	"strings"

	"github.com/supervisord/supervisord/internal/project/compose"
)

// Screen looks for the project's tokens and keys in the context of a build. It returns the value for
// build.Options.Omit, which has the files that only the daemon reads, and those of other projects. The build may
// need the other files, so it returns a warning about them, or nil if there are none.
func Screen(b compose.Build) (omit []string, warning *compose.Warning, err error) {
	var paths []string
	for _, f := range b.Sensitive {
		paths = append(paths, f.Path)
	}
	found, err := Options(b).Find(paths)
	if err != nil {
		return nil, nil, fmt.Errorf("look for secrets in the build context: %w", err)
	}
	var sent, foreign []string
	for _, f := range b.Sensitive {
		switch entry, ok := found[f.Path]; {
		case !ok:
		case f.Foreign:
			foreign = append(foreign, entry.Name)
		case f.DaemonOnly && !entry.Wanted:
			omit = append(omit, entry.Name)
		default:
			sent = append(sent, entry.Name)
		}
	}
	// Several paths can lead to the same file.
	omit = slices.DeleteFunc(omit, func(name string) bool { return slices.Contains(sent, name) })
	omit = append(omit, foreign...)
	if sent = slices.DeleteFunc(sent, func(name string) bool { return slices.Contains(foreign, name) }); len(sent) == 0 {
		return omit, nil, nil
	}
	slices.Sort(sent)
	b.At.Text = fmt.Sprintf("the build context has files with secrets, which can end up in the image; add them to .dockerignore in %s: %s",
		b.Context, strings.Join(slices.Compact(sent), ", "))
	return omit, &b.At, nil
}

// Warnings returns the warnings of Screen. Builds with the same context and findings share one warning.
func Warnings(builds []compose.Build) (all []compose.Warning) {
	for _, b := range builds {
		_, warning, err := Screen(b)
		if err != nil {
			// The compose file is valid even if this user cannot read the context.
			b.At.Text, warning = "cannot "+err.Error(), &b.At
		}
		if warning != nil && !slices.ContainsFunc(all, func(w compose.Warning) bool { return w.Text == warning.Text }) {
			all = append(all, *warning)
		}
	}
	return all
}
