package compose

import (
	"crypto/sha256"
	"encoding/hex"
	"maps"
	"regexp"
	"slices"
	"strings"
)

// variableName matches every word that could name a variable. Variables are used
// with and without "$", as in "environment: [NAME]".
var variableName = regexp.MustCompile(`[A-Za-z_][A-Za-z0-9_]*`)

// inputs returns Project.Inputs for a compose file's text. It must not depend on how
// the text is interpreted, so that the results of different versions are comparable.
func (f *files) inputs(text []byte, opts Options) map[string]string {
	inputs := map[string]string{
		"directory": checksum(opts.Dir),
		"overrides": checksum(strings.Join(opts.Overrides, "\x00")),
	}
	texts := []string{string(text)}
	for name, content := range f.contents {
		inputs[name] = "unreadable"
		if content != nil {
			inputs[name] = checksum(*content)
			texts = append(texts, *content)
		}
	}
	inputs["environment"] = checksum(strings.Join(mentioned(opts.Environ, texts), "\x00"))
	return inputs
}

// mentioned returns the sorted variables of environ that can affect the texts. The
// others, such as systemd's INVOCATION_ID, may differ at every start.
func mentioned(environ, texts []string) []string {
	words := map[string]bool{}
	for _, text := range texts {
		for _, word := range variableName.FindAllString(text, -1) {
			words[word] = true
		}
	}
	used := map[string]string{}
	for _, pair := range environ {
		name, _, _ := strings.Cut(pair, "=")
		// readDotEnv replaces PWD and HOME.
		if name != "PWD" && name != "HOME" && (words[name] || strings.HasPrefix(name, "COMPOSE_")) {
			used[name] = pair
		}
	}
	return slices.Sorted(maps.Values(used))
}

// remember records the result of reading a file.
func (f *files) remember(name string, data []byte, err error) {
	if f.contents == nil {
		f.contents = map[string]*string{}
	}
	f.contents[name] = nil
	if err == nil {
		f.contents[name] = new(string(data))
	}
}

func checksum(text string) string {
	sum := sha256.Sum256([]byte(text))
	return hex.EncodeToString(sum[:])
}
