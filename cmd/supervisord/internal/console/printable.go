package console

import (
	"regexp"
	"strings"
)

// escapeSequence matches ECMA-48 control sequences, and commands such as a window title.
var escapeSequence = regexp.MustCompile(`\x1b(\[[0-?]*[ -/]*[@-~]|\][^\x07\x1b\n]*(\x07|\x1b\\))`)

// Printable removes escape sequences from text and makes other control characters
// visible, except tabs and newlines. Use it for container output that is part of a
// command's own messages, because CI logs interpret such sequences too.
func Printable(text string) string {
	var b strings.Builder
	for _, r := range strings.ReplaceAll(escapeSequence.ReplaceAllString(text, ""), "\r\n", "\n") {
		if r != '\n' && r != '\t' && isControl(r) {
			b.WriteString(visible(r))
		} else {
			b.WriteRune(r)
		}
	}
	return b.String()
}
