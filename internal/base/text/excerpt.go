package text

import (
	"strings"
	"unicode"
)

// This file cleans and truncates untrusted text for messages, events and the state.
// Its functions return valid UTF-8.

// Ellipsis marks where text was truncated. Redaction relies on it to find partial secrets.
const Ellipsis = "…"

// Printable replaces each character that could control a terminal, including line breaks.
func Printable(text string, replacement rune) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsPrint(r) {
			return r
		}
		return replacement
	}, text)
}

// WithoutControls replaces ASCII control characters other than the line feed. Unlike
// Printable, it retains invisible characters that belong to prose, such as a no-break space.
func WithoutControls(text string, replacement rune) string {
	return strings.Map(func(r rune) rune {
		if (r < ' ' && r != '\n') || r == 0x7f {
			return replacement
		}
		return r
	}, text)
}

// Line returns text as one printable line with single spaces.
func Line(text string) string {
	return strings.Join(strings.Fields(Printable(valid(text), ' ')), " ")
}

// Head returns the start of text in at most limit bytes, including the ellipsis.
func Head(text string, limit int) string {
	if text = valid(text); len(text) <= limit {
		return text
	}
	if limit < len(Ellipsis) {
		return ""
	}
	return strings.ToValidUTF8(text[:limit-len(Ellipsis)], "") + Ellipsis
}

// Tail returns the end of text in at most limit bytes, including the ellipsis.
func Tail(text string, limit int) string {
	if text = valid(text); len(text) <= limit {
		return text
	}
	if limit < len(Ellipsis) {
		return ""
	}
	return Ellipsis + strings.ToValidUTF8(text[len(text)-limit+len(Ellipsis):], "")
}

// HeadRunes returns the first n runes of text, followed by an ellipsis if there are more.
func HeadRunes(text string, n int) string {
	runes := []rune(text)
	if len(runes) > n {
		return string(runes[:n]) + Ellipsis
	}
	return string(runes)
}

// TailRunes returns the last n runes of text, preceded by an ellipsis if there are more.
func TailRunes(text string, n int) string {
	runes := []rune(text)
	if len(runes) > n {
		return Ellipsis + string(runes[len(runes)-n:])
	}
	return string(runes)
}

// Error returns the start of an error's message as one line of at most limit bytes.
func Error(err error, limit int) string { return Head(Line(err.Error()), limit) }

func valid(text string) string { return strings.ToValidUTF8(text, "?") }
