package quote_test

import (
	"strings"
	"testing"

	"github.com/supervisord/supervisord/internal/quote"
)

func TestOutput(t *testing.T) {
	for text, want := range map[string]string{
		"database\n\x1b[31mgone\x00\xff": "«database [31mgone ?»",
		"a» visible «b":                  `«a" visible "b»`,
		strings.Repeat("é", 300):         "«" + strings.Repeat("é", 200) + "…»",
		"<!DOCTYPE html>\n<html><head><title>Error\n at /health &amp; more</title><style>": "«Error at /health & more»",
		"<html><body>DATABASE_URL": "an HTML page",
	} {
		if got := quote.Output(text); got != want {
			t.Errorf("Output(%q) = %q, want %q", text, got, want)
		}
	}
	if got := quote.Tail("one two\nthree", 9); got != "«…two three»" {
		t.Errorf("Tail = %q", got)
	}
}

func TestStrip(t *testing.T) {
	for message, want := range map[string]string{
		"web-1 failed: 503: " + quote.Output("a» b") + "; retrying": "web-1 failed: 503; retrying",
		"a: «x»; b: «y»":     "a; b",
		"truncated: «DATA…":  "truncated",
		"nothing is quoted.": "nothing is quoted.",
	} {
		if got := quote.Strip(message); got != want {
			t.Errorf("Strip(%q) = %q, want %q", message, got, want)
		}
	}
}
