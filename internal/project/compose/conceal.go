package compose

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// A mistake can put a secret under any key, so errors have two levels of detail.
//
// Every Error passes through conceal, which removes all quoted text that is not known to
// be harmless. That form is for the author of the file. Public is for everyone else: it
// copies no text from the problem, unless that is about a short number.

var (
	// quotedText matches what quote and the %q verb produce.
	quotedText = regexp.MustCompile(`"(?:[^"\\]|\\.)*"`)
	// ownText matches the words that introduce a suggestion, an example or a service's name.
	ownText = regexp.MustCompile(`(did you mean|such as|starting with|\bservice) $`)
	// onlyVariables matches a value that consists of references without defaults.
	onlyVariables = regexp.MustCompile(`^(\$\{\w+\})+$`)
	// namingKey matches the keys whose values name a file, a host or a part of the project.
	namingKey = regexp.MustCompile(`^(include\b.*|(secrets|configs)\..*\.file|services\..*\.(env_file|extends|depends_on|` +
		`links|networks|volumes|volumes_from|secrets|configs|hosts|basic_auth)(\[\d+\])?(\.(path|file|service|source))?)$`)
	// unreadableFile matches the problem with an override file, whose path is on the command line.
	unreadableFile = regexp.MustCompile(`^"[^"]*": (the file does not exist|permission to read|it is not a regular file)`)
	plainName      = regexp.MustCompile(`^[\w.*/~-]+$`)
)

// shortValue is the length of the longest value that an error may quote under any key.
// Logs do not treat such values as secrets either.
const shortValue = 5

// hidden stands for a value in the middle of a sentence.
const hidden = `"…"`

// conceal returns a problem without the values that it quotes. v is the value at p, and
// may be nil.
func conceal(p place, v *value, problem string) string {
	if !strings.Contains(problem, `"`) || (len(p) == 0 && unreadableFile.MatchString(problem)) {
		return problem
	}
	literal := v == nil || !v.interpolated()
	naming := literal && namingKey.MatchString(p.String())
	var out strings.Builder
	from := 0
	for _, span := range quotedText.FindAllStringIndex(problem, -1) {
		before := problem[from:span[0]]
		text := problem[span[0]+1 : span[1]-1]
		out.WriteString(before)
		switch {
		case len(text) <= 1, literal && len(text) <= shortValue, naming && plainName.MatchString(text),
			ownText.MatchString(before), slices.Contains(p.shown(), text),
			v != nil && text == v.raw && onlyVariables.MatchString(text):
			out.WriteString(problem[span[0]:span[1]])
		default:
			out.WriteString(hidden)
		}
		from = span[1]
	}
	problem = strings.TrimSuffix(out.String()+problem[from:], ": "+hidden)
	switch rest, found := strings.CutPrefix(problem, hidden); {
	case !found:
		return problem
	case rest == "", strings.HasPrefix(rest, " ("):
		return "invalid value" + rest
	case strings.HasPrefix(rest, ": "):
		return rest[len(": "):]
	default:
		return "the value" + rest
	}
}

// hiddenVariable stands for the name of a variable that may be the rest of a password.
const hiddenVariable = "$…"

// shownVariable returns the name of a variable that text uses, if the author clearly meant
// a variable: the name is in braces, or it is in capitals and does not continue a word.
func shownVariable(text, name string) string {
	before, _, _ := strings.Cut(text, "$"+name)
	if strings.Contains(text, "${"+name+"}") || (conventionalName.MatchString(name) && !endsInWord.MatchString(before)) {
		return name
	}
	return hiddenVariable
}

var (
	conventionalName = regexp.MustCompile(`^[A-Z][A-Z_]*[0-9]?[A-Z_]*$`)
	endsInWord       = regexp.MustCompile(`[^\s/:=@,"'-]$`)
)

// interpolated reports whether a scalar in or below v has the value of a variable.
func (v *value) interpolated() bool {
	for _, field := range v.fields {
		if field.interpolated() {
			return true
		}
	}
	return (v.text != v.raw && strings.Contains(v.raw, "$")) || slices.ContainsFunc(v.items, (*value).interpolated)
}

// withoutScalars returns a library's message without the scalars in and below v, which
// libraries do not always quote.
func (v *value) withoutScalars(message string) string {
	if len(v.text) > shortValue {
		message = strings.ReplaceAll(message, v.text, "…")
	}
	for _, item := range v.items {
		message = item.withoutScalars(message)
	}
	for _, name := range v.names {
		message = v.fields[name].withoutScalars(message)
	}
	return message
}

// withoutKeyValues returns a library's message with the keys in and below v as shown
// returns them.
func (v *value) withoutKeyValues(message string) string {
	for _, item := range v.items {
		message = item.withoutKeyValues(message)
	}
	for _, name := range v.names {
		if shown := (place{name}).shown()[0]; shown != name {
			message = strings.ReplaceAll(message, name, shown)
		}
		message = v.fields[name].withoutKeyValues(message)
	}
	return message
}

// shown returns p without the values that have become part of a key, as in
// {PASSWORD:secret} and {PASSWORD=secret}.
func (p place) shown() place {
	out := slices.Clone(p)
	for i, part := range out {
		if end := strings.IndexAny(part, "=: \t\n"); end >= 0 && end < len(part)-1 {
			out[i] = part[:end+1] + "…"
		}
	}
	return out
}

// Public describes the error for readers who may not read the project. It has the position,
// the key up to its last part that supervisord defines, and otherwise only fixed text and short numbers.
func (e *Error) Public() string {
	var words []string
	want := ""
	for _, k := range Keys() {
		words = append(words, lastPart(k.Path))
		if e.Want != "" && k.Want == e.Want {
			want = ": want " + k.Want
		}
	}
	key := split(e.Key)
	for ; len(key) > 0; key = key[:len(key)-1] {
		last := key[len(key)-1]
		if _, typo := nearest(last, words); typo || slices.Contains(words, last) || listIndex.MatchString(last) {
			break
		}
	}
	position := fmt.Sprintf("%s:%d:%d: ", e.File, e.Line, e.Col)
	if len(key) > 0 {
		position += key.String() + ": "
	}
	if len(key) == len(split(e.Key)) && aboutNumber.MatchString(e.Problem) && !strings.Contains(e.Want, `"`) {
		return e.Error()
	}
	return position + publicProblem(e.Problem) + want
}

var (
	listIndex = regexp.MustCompile(`^\[\d+\]$`)
	// aboutNumber matches a problem that starts with a short number or duration, and quotes nothing else.
	aboutNumber = regexp.MustCompile(`^"?-?[\d.]{1,5}(%|ms|[smhdw]|(h\d+)?m\d+s|[kmgKMG]i?[bB]?)?"?([: ][^"]*)?$`)
)

// publicProblem returns the fixed phrase that classifies a problem.
func publicProblem(problem string) string {
	for _, phrase := range []string{
		"invalid YAML", "unknown key", "duplicate key", "not supported", "the file does not exist", "the file is empty",
		"not UTF-8", "a quoted value has no closing quote", `invalid use of "$"`, "missing a value", "missing variable name",
	} {
		if strings.Contains(problem, phrase) {
			return phrase
		}
	}
	if strings.HasPrefix(problem, "missing") {
		return "missing"
	}
	return "invalid"
}
