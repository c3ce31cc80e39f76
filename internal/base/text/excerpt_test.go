package text

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"unicode/utf8"
)

func TestExcerpts(t *testing.T) {
	for _, c := range []struct{ got, want string }{
		{Line(" a\r\n\x1b[2J\u202eb\xff "), "a [2J b?"},
		{Head("ääää", 8), "ääää"},
		{Head("aäää", 5), "a…"},
		{Tail("äääz", 5), "…z"},
		{HeadRunes("äöü", 3), "äöü"},
		{HeadRunes("äöü", 2), "äö…"},
		{TailRunes("äöü", 3), "äöü"},
		{TailRunes("äöü", 2), "…öü"},
		{WithoutControls("a\r\n\x1b\x7f\u00a0b", '?'), "a?\n??\u00a0b"},
		{Error(errors.New("one\ntwo three"), 10), "one two…"},
	} {
		if c.got != c.want {
			t.Errorf("got %q, want %q", c.got, c.want)
		}
	}
}

func TestEveryLimitHolds(t *testing.T) {
	const text = "aä€😀\xff😀€äa"
	for limit := range len(text) + 2 {
		for _, got := range []string{Head(text, limit), Tail(text, limit)} {
			if len(got) > limit || !utf8.ValidString(got) {
				t.Errorf("limit %d: %q", limit, got)
			}
		}
	}
}

func TestTailWriterRetainsTheEnd(t *testing.T) {
	var w TailWriter
	var all string
	for n, size := range []int{1, tailSize - 1, 1, 3 * tailSize, 7} {
		text := strings.Repeat(fmt.Sprint(n), size)
		all += text
		if written, err := w.Write([]byte(text)); written != size || err != nil {
			t.Fatalf("wrote %d of %d bytes: %v", written, size, err)
		}
		if w.String() != all[max(0, len(all)-tailSize):] {
			t.Errorf("wrong text after write %d", n)
		}
	}
}
