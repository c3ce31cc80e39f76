package text_test

import (
	"strings"
	"testing"

	"github.com/supervisord/supervisord/internal/base/text"
)

func TestOutput(t *testing.T) {
	for content, want := range map[string]string{
		"database\n\x1b[31mgone\x00\xff": "«database [31mgone ?»",
		"a» visible «b":                  `«a" visible "b»`,
		strings.Repeat("é", 300):         "«" + strings.Repeat("é", 200) + "…»",
		"<!DOCTYPE html>\n<html><head><title>Error\n at /health &amp; more</title><style>": "«Error at /health & more»",
		"<html><body>DATABASE_URL": "an HTML page",
	} {
		if got := text.Quote(content); got != want {
			t.Errorf("Output(%q) = %q, want %q", content, got, want)
		}
	}
	if got := text.QuoteTail("one two\nthree", 9); got != "«…two three»" {
		t.Errorf("Tail = %q", got)
	}
}

func TestStrip(t *testing.T) {
	for message, want := range map[string]string{
		"web-1 failed: 503: " + text.Quote("a» b") + "; retrying": "web-1 failed: 503; retrying",
		"a: «x»; b: «y»":     "a; b",
		"truncated: «DATA…":  "truncated",
		"nothing is quoted.": "nothing is quoted.",
	} {
		if got := text.StripQuotes(message); got != want {
			t.Errorf("Strip(%q) = %q, want %q", message, got, want)
		}
	}
}
