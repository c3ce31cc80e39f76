package build

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"unicode"

	"github.com/moby/patternmatcher"
)

// ContextFile is a file that the .dockerignore of a build does not exclude from its context.
type ContextFile struct {
	// Name is the path in the context, with slashes.
	Name string
	// Wanted is set if the Dockerfile mentions the file, or .dockerignore has an exception for it.
	Wanted bool
}

// Find looks for files in the build context, ignoring Omit. It maps the absolute path of each file that
// the context has to its entry. Symbolic links count as their targets.
func (o Options) Find(files []string) (map[string]ContextFile, error) {
	if IsRemote(o.Context) || len(files) == 0 {
		return nil, nil
	}
	dir, err := filepath.EvalSymlinks(o.Context)
	if errors.Is(err, fs.ErrNotExist) {
		// A host has the compose file without the sources.
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	patterns, err := ignored(o.Context, o.recipe())
	if err != nil {
		return nil, err
	}
	excludes, err := patternmatcher.New(patterns)
	if err != nil {
		return nil, fmt.Errorf("read .dockerignore in %s: %w", o.Context, err)
	}
	wanted, err := o.wanted(dir, patterns)
	if err != nil {
		return nil, err
	}
	found := map[string]ContextFile{}
	for _, file := range files {
		target, err := filepath.EvalSymlinks(file)
		if err != nil {
			return nil, err
		}
		name, err := filepath.Rel(dir, target)
		if err != nil || !filepath.IsLocal(name) {
			continue
		}
		if excluded, err := excludes.MatchesOrParentMatches(name); err != nil {
			return nil, fmt.Errorf("read .dockerignore in %s: %w", o.Context, err)
		} else if !excluded {
			found[file] = ContextFile{Name: filepath.ToSlash(name), Wanted: matchesAny(wanted, target) || matchesAny(wanted, file)}
		}
	}
	return found, nil
}

// wanted returns the words of the Dockerfile, the build arguments, and the exceptions in .dockerignore.
func (o Options) wanted(dir string, patterns []string) (words []string, err error) {
	text := []byte(o.Inline)
	if o.Inline == "" {
		var inside string
		if inside, text, err = locate(dir, o.recipe()); err == nil && text == nil {
			text, err = os.ReadFile(filepath.Join(dir, inside))
		}
		// The build reports a missing Dockerfile.
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
	}
	separates := func(r rune) bool { return unicode.IsSpace(r) || strings.ContainsRune(`"',=;()<>`, r) }
	for line := range strings.Lines(string(text)) {
		if !strings.HasPrefix(strings.TrimSpace(line), "#") {
			words = append(words, strings.FieldsFunc(line, separates)...)
		}
	}
	for _, value := range o.Args {
		words = append(words, value)
	}
	for _, pattern := range patterns {
		if name, exception := strings.CutPrefix(pattern, "!"); exception {
			words = append(words, name)
		}
	}
	return words, nil
}

// matchesAny reports whether a word ends in the name of a file, or in a pattern that selects it among others.
func matchesAny(words []string, file string) bool {
	return slices.ContainsFunc(words, func(word string) bool {
		pattern := path.Base(word)
		matched, err := path.Match(pattern, filepath.Base(file))
		return err == nil && matched && strings.Trim(pattern, "*") != ""
	})
}

// literalPattern returns the .dockerignore pattern that matches only the file with the given name.
func literalPattern(name string) string {
	var pattern strings.Builder
	for _, r := range name {
		// The matcher escapes the other special characters of regular expressions.
		if strings.ContainsRune(`\*?[]!^ `, r) {
			pattern.WriteByte('\\')
		}
		pattern.WriteRune(r)
	}
	return pattern.String()
}
