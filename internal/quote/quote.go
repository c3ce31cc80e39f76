// Package quote marks a container's output within a message. The marks survive when the
// message becomes part of an event, problem or alert, so the output can be removed for
// readers who may not read logs.
package quote

import (
	"html"
	"regexp"
	"strings"

	"github.com/supervisord/supervisord/internal/excerpt"
)

// Open and Close enclose output. Ellipsis marks where it was truncated.
const (
	Open     = "«"
	Close    = "»"
	Ellipsis = excerpt.Ellipsis
)

// maxRunes is the maximum length of quoted output.
const maxRunes = 200

var (
	htmlPage  = regexp.MustCompile(`(?i)^\s*(<\?xml[^>]*>\s*)?(<!--[^>]*>\s*)*<(!doctype html|html|head|body)\b`)
	htmlTitle = regexp.MustCompile(`(?is)<title[^>]*>([^<]+)</title>`)
)

// Output returns the start of a container's output as one printable line in marks. Of an
// HTML page, it returns only the title.
func Output(text string) string {
	if htmlPage.MatchString(text) {
		title := htmlTitle.FindStringSubmatch(text)
		if title == nil {
			return "an HTML page"
		}
		text = html.UnescapeString(title[1])
	}
	return Open + excerpt.HeadRunes(unmarked(text), maxRunes) + Close
}

// Tail is like Output, but returns up to limit runes from the end.
func Tail(text string, limit int) string {
	return Open + excerpt.TailRunes(unmarked(text), limit) + Close
}

// unmarked returns text as one printable line that cannot close its quotation.
func unmarked(text string) string {
	return strings.NewReplacer(Open, `"`, Close, `"`).Replace(excerpt.Line(text))
}

// quoted also matches output whose closing mark was truncated.
var quoted = regexp.MustCompile(`(:? )?«[^»]*»?`)

// Strip removes all quoted output from a message, with the colon that introduces it.
func Strip(message string) string {
	if !strings.Contains(message, Open) {
		return message
	}
	return quoted.ReplaceAllString(message, "")
}
