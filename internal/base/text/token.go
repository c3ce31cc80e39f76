package text

import "strings"

// Token returns the API token in a file's content, and reports whether the content is a token and nothing
// else. It rejects an assignment, quotes and a comment.
func Token(data []byte) (string, bool) {
	words := strings.Fields(Decode(string(data)))
	if len(words) != 1 || strings.ContainsAny(words[0], "=\"'#\x00") {
		return "", false
	}
	return words[0], true
}
