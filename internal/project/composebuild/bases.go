package composebuild

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/supervisord/supervisord/internal/base/text"
	"github.com/supervisord/supervisord/internal/host/docker/build"
)

var (
	// instruction matches a line of a Dockerfile with its continuation lines.
	instruction = regexp.MustCompile(`(?m)^[ \t]*[^#\s](?:\\\r?\n|.)*`)
	// fromInstruction captures the text before the image, the image, the text after it, and the name of the stage.
	fromInstruction = regexp.MustCompile(`(?i)^(\s*FROM[\s\\]+(?:--\S+[\s\\]+)*)(\S+)((?:[\s\\]+AS[\s\\]+(\S+))?\s*)$`)
	leadingFlags    = regexp.MustCompile(`(?i)^\s*(?:COPY|RUN)(?:[\s\\]+--\S+)+`)
	fromOption      = regexp.MustCompile(`\bfrom=[^\s,]+`)
)

// Bases maps the tags that earlier builds did not set to the names that their images got instead.
type Bases map[string]string

// Add records an image that replaces some tags.
func (b Bases) Add(image string, tags []string) {
	for _, tag := range tags {
		b[shortName(tag)] = image
	}
}

// Apply makes a build use the recorded images if its Dockerfile names their tags. It skips a build
// that pulls its base images, and a remote context, whose Dockerfile only Docker reads.
func (b Bases) Apply(o *build.Options) error {
	if len(b) == 0 || o.Pull || build.IsRemote(o.Context) {
		return nil
	}
	text, err := dockerfile(*o)
	if err != nil {
		return fmt.Errorf("read the Dockerfile: %w", err)
	}
	if rewritten := b.rewrite(text, o.Args); rewritten != text {
		o.Inline = rewritten
	}
	return nil
}

func (b Bases) rewrite(text string, args map[string]string) string {
	globals := map[string]string{}
	stages := map[string]bool{}
	replace := func(reference string) string {
		name := expand(reference, globals)
		if stages[strings.ToLower(name)] {
			return reference
		}
		return cmp.Or(b[shortName(name)], reference)
	}
	return instruction.ReplaceAllStringFunc(text, func(line string) string {
		if m := fromInstruction.FindStringSubmatch(line); m != nil {
			line = m[1] + replace(m[2]) + m[3]
			stages[strings.ToLower(m[4])] = true
			return line
		}
		if words := strings.Fields(line); len(stages) == 0 && len(words) > 1 && strings.EqualFold(words[0], "ARG") {
			for _, word := range words[1:] {
				name, value, _ := strings.Cut(word, "=")
				globals[name] = expand(value, globals)
				if given, ok := args[name]; ok {
					globals[name] = given
				}
			}
		}
		flags := leadingFlags.FindString(line)
		return fromOption.ReplaceAllStringFunc(flags, func(option string) string {
			return "from=" + replace(strings.TrimPrefix(option, "from="))
		}) + line[len(flags):]
	})
}

// expand removes the quotes around a word, and resolves $NAME and ${NAME:-DEFAULT}.
func expand(word string, variables map[string]string) string {
	return os.Expand(strings.Trim(word, `"'`), func(expression string) string {
		name, fallback, _ := strings.Cut(expression, ":-")
		return cmp.Or(variables[name], fallback)
	})
}

// shortName removes the parts of an image name that are Docker's defaults.
func shortName(image string) string {
	for _, prefix := range []string{"docker.io/", "library/"} {
		image = strings.TrimPrefix(image, prefix)
	}
	return strings.TrimSuffix(image, ":latest")
}

func dockerfile(o build.Options) (string, error) {
	if o.Inline != "" {
		return o.Inline, nil
	}
	path := o.Dockerfile
	if !filepath.IsAbs(path) {
		path = filepath.Join(o.Context, path)
	}
	data, err := text.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) && filepath.Base(path) == "Dockerfile" {
		// BuildKit also accepts the default name in lowercase.
		if lowercase, failed := text.ReadFile(filepath.Join(filepath.Dir(path), "dockerfile")); failed == nil {
			return string(lowercase), nil
		}
	}
	return string(data), err
}
