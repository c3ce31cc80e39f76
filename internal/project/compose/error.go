package compose

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/supervisord/supervisord/internal/base/text"
)

// Error is a problem in an operator's file. It quotes no value that may be a secret.
type Error struct {
	// File is the compose file or env file that has the problem.
	File string
	// Line and Col are 1-based and never 0.
	Line, Col int
	// Key is the path of the key, such as "services.backend.x-autoscale.max".
	// It is empty if the file is not YAML.
	Key string
	// Problem describes what is wrong. Want describes what was expected, unless
	// Problem makes that clear.
	Problem string
	Want    string
}

// Error gives "file:line:column: key: problem: expected …".
func (e *Error) Error() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%s:%d:%d: ", e.File, e.Line, e.Col)
	if e.Key != "" {
		b.WriteString(e.Key + ": ")
	}
	b.WriteString(e.Problem)
	if e.Want != "" {
		b.WriteString(": want " + e.Want)
	}
	return b.String()
}

// Warning is a non-fatal remark about a valid file.
type Warning struct {
	File      string
	Line, Col int
	Key       string
	Text      string
}

// String returns "file:line:column: key: text".
func (w Warning) String() string {
	return fmt.Sprintf("%s:%d:%d: %s: %s", w.File, w.Line, w.Col, w.Key, w.Text)
}

// report collects the problems and warnings found in a file.
type report struct {
	file string
	// lines is the number of lines in the file. An error past the end is
	// reported on the last line.
	lines int
	root  *value
	errs  []*Error
	// bad is the set of keys that have a problem, and around is the set of
	// their ancestors. They are used to suppress follow-on errors.
	bad, around map[string]bool
	warnings    []Warning
	// keys is set while the shapes describe themselves; see Keys.
	keys *keyList
	used budget

	substitutions []Substitution
	// dir is the project directory. files is nil while the shapes describe themselves.
	dir   string
	files *files
	usage usage
	// home is the home directory in the process environment. It may be empty.
	home string
	// dotEnv is as in Options.
	dotEnv string
	side   Side
	// allowlist is nil if the project may use all keys.
	allowlist *allowlist
}

// at reports a problem with the value v.
func (r *report) at(p place, v *value, problem, want string) {
	if len(v.unset) > 0 {
		problem += " (not set: " + listed(v.unset) + ")"
	}
	r.add(p, v.pos(), conceal(p, v, problem), want)
}

// key reports a problem with the key of v.
func (r *report) key(p place, v *value, problem, want string) {
	r.add(p, v.keyPos(), conceal(p, nil, problem), want)
}

// path reports a problem at p, or at its nearest ancestor present in the file.
// It suppresses follow-on errors of a problem already reported.
func (r *report) path(p place, problem, want string) {
	if r.isBad(p) {
		return
	}
	r.add(p, r.root.position(p), conceal(p, r.root.closest(p), problem), want)
}

// add reports at most one problem per key, because a second is usually a
// consequence of the first. The problem must not quote a value; see conceal.
func (r *report) add(p place, at spot, problem, want string) {
	key := p.String()
	if r.keys != nil {
		r.keys.wants(key, want)
		return
	}
	if (len(p) > 0 && r.bad[key]) || r.used.exceeded {
		return
	}
	file, line := at.in(r)
	r.errs = append(r.errs, &Error{
		File: file, Line: line, Col: at.col,
		Key: clean(p.shown().String()), Problem: clean(problem), Want: want,
	})
	if r.bad == nil {
		r.bad = map[string]bool{}
		r.around = map[string]bool{}
	}
	r.bad[key] = true
	for i := range p {
		r.around[p[:i].String()] = true
	}
}

func (r *report) warn(p place, text string) {
	if r.keys != nil {
		r.keys.wants(p.String(), text)
		return
	}
	at := r.root.position(p)
	file, line := at.in(r)
	r.warnings = append(r.warnings, Warning{file, line, at.col, p.shown().String(), text})
}

// in returns the file and line of a position. The line is clamped to the file,
// because the parser reports missing input past the end.
func (at spot) in(r *report) (file string, line int) {
	if at.from != nil {
		return at.from.name, min(at.line, at.from.lines)
	}
	return r.file, min(at.line, r.lines)
}

// isBad reports whether a problem has been reported for p, an ancestor or a
// descendant.
func (r *report) isBad(p place) bool {
	if r.around[p.String()] {
		return true
	}
	for i := range len(p) + 1 {
		if r.bad[p[:i].String()] {
			return true
		}
	}
	return false
}

// maxProblems limits the problems reported per file. An operator would not
// read more, and the text is replicated through the Raft log.
const maxProblems = 100

// err joins the problems in file order. It returns nil if there are none.
func (r *report) err() error {
	slices.SortStableFunc(r.errs, func(a, b *Error) int {
		return cmp.Or(
			cmp.Compare(a.File, b.File), cmp.Compare(a.Line, b.Line), cmp.Compare(a.Col, b.Col),
			cmp.Compare(a.Key, b.Key), cmp.Compare(a.Problem, b.Problem),
		)
	})
	r.errs = onePerPlace(r.errs)
	if more := len(r.errs) - maxProblems; more > 0 {
		last := r.errs[maxProblems-1]
		r.errs = append(r.errs[:maxProblems], &Error{
			File: last.File, Line: last.Line, Col: last.Col, Problem: fmt.Sprintf("more problems not shown: %d", more),
		})
	}
	joined := make([]error, len(r.errs))
	for i, e := range r.errs {
		joined[i] = e
	}
	return errors.Join(joined...)
}

// onePerPlace merges problems that an anchor or a base service causes in
// several keys, because they need only one fix. errs must be sorted by
// position.
func onePerPlace(errs []*Error) []*Error {
	var out []*Error
	var others []string
	flush := func() {
		if len(others) > 0 {
			out[len(out)-1].Problem += " (also in " + listed(others) + ")"
		}
		others = nil
	}
	for i, e := range errs {
		if i > 0 {
			if last := errs[i-1]; last.File == e.File && last.Line == e.Line && last.Col == e.Col && last.Problem == e.Problem && last.Want == e.Want && lastPart(last.Key) == lastPart(e.Key) {
				if e.Key != last.Key {
					others = append(others, e.Key)
				}
				continue
			}
		}
		flush()
		out = append(out, e)
	}
	flush()
	return out
}

func lastPart(key string) string { return key[strings.LastIndex(key, ".")+1:] }

// listed joins the first few names and counts the rest.
func listed(names []string) string {
	const most = 3
	if more := len(names) - most; more > 0 {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:most], ", "), more)
	}
	return strings.Join(names, ", ")
}

// sortedWarnings returns the warnings in file order. A warning that applies to
// several places appears once, at the first.
func (r *report) sortedWarnings() []Warning {
	slices.SortStableFunc(r.warnings, func(a, b Warning) int {
		return cmp.Or(
			cmp.Compare(a.File, b.File), cmp.Compare(a.Line, b.Line), cmp.Compare(a.Col, b.Col),
			cmp.Compare(a.Key, b.Key), cmp.Compare(a.Text, b.Text),
		)
	})
	type kind struct{ file, text string }
	var out []Warning
	first := map[kind]int{}
	others := map[kind][]string{}
	for _, w := range slices.Compact(r.warnings) {
		k := kind{w.File, w.Text}
		if _, reported := first[k]; reported {
			others[k] = append(others[k], w.Key)
			continue
		}
		first[k] = len(out)
		out = append(out, w)
	}
	for k, keys := range others {
		out[first[k]].Text += " (also in " + listed(keys) + ")"
	}
	return out
}

// clean makes s a single line of printable text, because parts of a message may
// come from the file.
func clean(s string) string {
	line := strings.NewReplacer("\n", " ", "\t", " ").Replace(strings.TrimSpace(s))
	return text.WithoutControls(line, '\uFFFD')
}

// quote quotes a scalar for a problem message, truncating it if it is long.
func quote(s string) string { return quoted(s, 60) }

// quotePath is like quote with a higher limit, so that the operator can find
// the path.
func quotePath(s string) string { return quoted(s, 250) }

func quoted(s string, most int) string {
	s = text.HeadRunes(s, most)
	return `"` + strings.NewReplacer(`"`, `\"`, `\`, `\\`).Replace(s) + `"`
}
