package script

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/docs"
)

// Runbook yields the supervisord commands of one runbook in order.
type Runbook struct {
	t    testing.TB
	left []string
}

var runbookCommand = regexp.MustCompile("(?m)(?:^|`)supervisord ([^`\n]+)")

// OpenRunbook reads the runbook of a problem.
func OpenRunbook(t testing.TB, key string) *Runbook {
	_, section, _ := strings.Cut(docs.Runbooks, "\n## "+key+"\n")
	section, _, _ = strings.Cut(section, "\n## ")
	r := &Runbook{t: t}
	for _, found := range runbookCommand.FindAllStringSubmatch(section, -1) {
		r.left = append(r.left, found[1])
	}
	return r
}

// Next returns the arguments of the next command. placeholders holds pairs of a placeholder and its value.
func (r *Runbook) Next(placeholders ...string) []string {
	r.t.Helper()
	if len(r.left) == 0 {
		r.t.Fatal("the runbook has no more commands")
	}
	command := strings.NewReplacer(placeholders...).Replace(r.left[0])
	r.left = r.left[1:]
	return strings.Fields(command)
}

// Skip skips the next command, which must be the given one.
func (r *Runbook) Skip(command string) {
	r.t.Helper()
	if got := strings.Join(r.Next(), " "); got != command {
		r.t.Fatalf("the runbook's next command is %q, want %q", got, command)
	}
}

// Finish checks that only the given commands remain.
func (r *Runbook) Finish(skipped ...string) {
	r.t.Helper()
	if !slices.Equal(r.left, skipped) {
		r.t.Errorf("the runbook's remaining commands are %q, want %q", r.left, skipped)
	}
}
