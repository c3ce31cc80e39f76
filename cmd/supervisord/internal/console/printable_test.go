package console

import (
	"strings"
	"testing"
	"unicode/utf8"
)

func TestPrintable(t *testing.T) {
	for text, want := range map[string]string{
		"\x1b[1;31merror\x1b[0m\r\n\tat main": "error\n\tat main",
		"\x1b]0;title\x07\x1b[2Jdone":         "done",
		"50%\r100%\x1bc\u202e":                `50%^M100%^[c\u202e`,
	} {
		if got := Printable(text); got != want {
			t.Errorf("%q becomes %q, want %q", text, got, want)
		}
	}
}

func TestBarFitsTheTerminal(t *testing.T) {
	b := NewBar(&strings.Builder{}, "uploading acme/web:1", 4<<20)
	if n, err := b.Write(make([]byte, 1<<20)); n != 1<<20 || err != nil {
		t.Fatal(n, err)
	}
	if got, want := b.line(80), "uploading acme/web:1 [=====               ] 1.0 MiB of 4.0 MiB"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	if got := b.line(50); utf8.RuneCountInString(got) != 49 || !strings.HasSuffix(got, "4.0 MiB") {
		t.Errorf("in 50 columns: %q", got)
	}
}
