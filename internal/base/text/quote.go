package text

import (
	"html"
	"regexp"
	"strings"
)

// This file marks a container's output within a message. The marks survive when the
// message becomes part of an event, problem or alert, so the output can be removed for
// readers who may not read logs.

// QuoteOpen and Close enclose output. Ellipsis marks where it was truncated.
const (
	QuoteOpen     = "«"
	QuoteClose    = "»"
	QuoteEllipsis = Ellipsis
)

// maxRunes is the maximum length of quoted output.
const maxRunes = 200

var (
	htmlPage  = regexp.MustCompile(`(?i)^\s*(<\?xml[^>]*>\s*)?(<!--[^>]*>\s*)*<(!doctype html|html|head|body)\b`)
	htmlTitle = regexp.MustCompile(`(?is)<title[^>]*>([^<]+)</title>`)
)

// Quote returns the start of a container's output as one printable line in marks. Of an
// HTML page, it returns only the title.
func Quote(text string) string {
	if htmlPage.MatchString(text) {
		title := htmlTitle.FindStringSubmatch(text)
		if title == nil {
			return "an HTML page"
		}
		text = html.UnescapeString(title[1])
	}
	return QuoteOpen + HeadRunes(unmarked(text), maxRunes) + QuoteClose
}

// QuoteTail is like Output, but returns up to limit runes from the end.
func QuoteTail(text string, limit int) string {
	return QuoteOpen + TailRunes(unmarked(text), limit) + QuoteClose
}

// unmarked returns text as one printable line that cannot close its quotation.
func unmarked(text string) string {
	return strings.NewReplacer(QuoteOpen, `"`, QuoteClose, `"`).Replace(Line(text))
}

// quoted also matches output whose closing mark was truncated.
var quoted = regexp.MustCompile(`(:? )?«[^»]*»?`)

// StripQuotes removes all quoted output from a message, with the colon that introduces it.
func StripQuotes(message string) string {
	if !strings.Contains(message, QuoteOpen) {
		return message
	}
	return quoted.ReplaceAllString(message, "")
}
