package compose

import (
	"bytes"
	"maps"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/compose-spec/compose-go/v2/dotenv"

	"github.com/supervisord/supervisord/internal/base/text"
)

// parseEnvFile adds the variables of an env file to vars, using docker
// compose's syntax. Problems and warnings never quote the file, because it
// holds passwords.
func (r *report) parseEnvFile(name string, data []byte, vars map[string]string, format string, lookup func(string) (string, bool)) {
	name = r.actualPath(name)
	data = text.EndLines(text.Decode(data))
	if before, _, found := bytes.Cut(data, []byte{0}); found {
		r.errs = append(r.errs, &Error{File: name, Line: lineCount(before), Col: 1, Problem: "a NUL byte, which no variable can have", Want: wantUTF8})
		return
	}
	f := &envFile{report: r, from: &origin{name, bytes.Count(data, []byte("\n")) + 1}, text: string(data), known: lookup, earlier: vars, own: map[string]string{}}
	if !r.spend(nil, f.at(1), len(data)) {
		return
	}
	var err error
	if format == "raw" {
		f.parseRaw()
	} else if r.spend(nil, f.at(1), rescans(f.text)) {
		// The library misreads a last line that has neither a value nor a line end.
		err = guard(func() error { return dotenv.ParseWithFormat(strings.NewReader(f.text+"\n"), name, f.own, f.lookup, "") })
	}
	switch e := f.encodingError(err); {
	case r.used.exceeded:
	case e != nil:
		r.errs = append(r.errs, e)
	case err != nil:
		r.errs = append(r.errs, envError(name, data, err))
	}
	maps.Copy(vars, f.own)
}

// EnvFileValues returns the variables of an env file, whatever its encoding and quoting. References to
// other variables are not expanded. If the file is invalid, the result may be incomplete.
func EnvFileValues(data []byte) map[string]string {
	values, unexpanded := map[string]string{}, func(name string) (string, bool) { return "${" + name + "}", true }
	r := &report{}
	if r.parseEnvFile("", data, values, "", unexpanded); len(r.errs) > 0 {
		new(report).parseEnvFile("", data, values, "raw", unexpanded)
	}
	return values
}

const wantUTF8 = "a text file in UTF-8"

// envFile is an env file that is being parsed.
type envFile struct {
	*report
	from *origin
	text string
	// A variable is looked up in known, in the file's own variables and in the
	// variables of earlier files, in that order.
	known        func(string) (string, bool)
	own, earlier map[string]string
	// uses maps a variable to the first line that uses it without a default.
	uses map[string]int
}

func (f *envFile) at(line int) spot { return spot{f.from, max(line, 1), 1} }

// lookup returns the value of a variable and counts its size.
func (f *envFile) lookup(name string) (string, bool) {
	if f.uses == nil {
		f.uses = plainUses(f.text)
	}
	s, ok := f.known(name)
	if !ok {
		s, ok = f.own[name]
	}
	if !ok {
		s, ok = f.earlier[name]
	}
	f.usage.ask(name, ok)
	line := f.uses[name]
	switch {
	case !f.spend(nil, f.at(line), len(s)):
		return "", true
	case ok || line == 0:
		return s, ok
	}
	// The library prints unset variables to stderr. Report them as empty
	// instead, which has the same result.
	f.warnings = append(f.warnings, Warning{f.from.name, line, 1, "env file",
		`"$" starts a variable that is not set, so an empty string is used (use single quotes for a literal "$")`})
	return "", true
}

// parseRaw reads the format of docker run --env-file, in which quotes and "$"
// have no special meaning.
func (f *envFile) parseRaw() {
	n := 0
	for line := range strings.Lines(f.text) {
		n++
		line = strings.TrimLeft(strings.TrimRight(line, "\r\n"), " \t")
		name, text, given := strings.Cut(line, "=")
		switch {
		case line == "" || line[0] == '#':
		case !namePattern.MatchString(name):
			f.errs = append(f.errs, &Error{File: f.from.name, Line: n, Col: 1, Problem: "a variable name is empty or contains a space", Want: "lines of the form NAME=value"})
			return
		case given:
			f.own[name] = text
		default:
			f.usage.ask(name, true)
			if text, ok := f.known(name); ok && f.spend(nil, f.at(n), len(text)) {
				f.own[name] = text
			}
		}
	}
}

// encodingError returns an error if bytes that are not UTF-8 are in a value or
// may have caused the parse error. Such bytes are harmless in a comment.
func (f *envFile) encodingError(parseError error) *Error {
	if parseError == nil && !slices.ContainsFunc(slices.Collect(maps.Values(f.own)), func(s string) bool { return !utf8.ValidString(s) }) {
		return nil
	}
	n := 0
	for line := range strings.Lines(f.text) {
		if n++; !utf8.ValidString(line) && !strings.HasPrefix(strings.TrimSpace(line), "#") {
			return &Error{File: f.from.name, Line: n, Col: 1, Problem: "not UTF-8", Want: wantUTF8 + "; convert a Windows file with iconv -f windows-1252 -t utf-8"}
		}
	}
	return nil
}

var plainUse = regexp.MustCompile(`\$(?:\{(\w+)\}|(\w+))`)

// plainUses maps each variable that text uses without a default to the first
// line that does.
func plainUses(text string) map[string]int {
	uses := map[string]int{}
	n := 0
	for line := range strings.Lines(text) {
		n++
		for _, m := range plainUse.FindAllStringSubmatch(line, -1) {
			if name := m[1] + m[2]; uses[name] == 0 {
				uses[name] = n
			}
		}
	}
	return uses
}
