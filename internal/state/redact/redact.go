// Package redact removes secrets from text: the secret values of the cluster's revisions,
// and the passwords in URLs.
package redact

import (
	"bytes"
	"encoding/json"
	"iter"
	"regexp"
	"slices"
	"strings"

	"github.com/supervisord/supervisord/internal/base/text"
)

// Mark replaces a secret.
const Mark = "[redacted]"

// Secrets is a set of secret values. The zero value redacts only the passwords in URLs.
type Secrets struct {
	// values is sorted longest first.
	values []string
	// starts maps the first minSecret bytes of each value to the value, so that the cost
	// of a search does not grow with the size of secret files.
	starts map[string][]string
}

func newSecrets(values []string) Secrets {
	s := Secrets{values: values, starts: map[string][]string{}}
	for _, v := range values {
		s.starts[v[:minSecret]] = append(s.starts[v[:minSecret]], v)
	}
	return s
}

// matches yields the start and end of each value in text, ordered by their starts.
func (s Secrets) matches(text string) iter.Seq2[int, int] {
	return func(yield func(start, end int) bool) {
		for at := 0; at+minSecret <= len(text); at++ {
			for _, v := range s.starts[text[at:at+minSecret]] {
				if strings.HasPrefix(text[at:], v) && !yield(at, at+len(v)) {
					return
				}
			}
		}
	}
}

func (s Secrets) occurIn(text string) bool {
	for range s.matches(text) {
		return true
	}
	return false
}

// Except returns the secrets that text does not contain. A response that repeats part of
// its request must not redact that part, which would confirm a guess.
func (s Secrets) Except(text string) Secrets {
	contained := func(v string) bool { return strings.Contains(text, v) }
	if !s.occurIn(text) {
		return s
	}
	return newSecrets(slices.DeleteFunc(slices.Clone(s.values), contained))
}

// Text returns text without secrets.
func (s Secrets) Text(text string) string {
	var out strings.Builder
	done := 0
	for start, end := range s.matches(text) {
		inWord := (start > 0 && alphanumeric(text[start-1])) || (end < len(text) && alphanumeric(text[end]))
		if inWord && end-start < wordLength {
			continue
		}
		// Secrets that overlap share a mark.
		if start >= done {
			out.WriteString(text[done:start] + Mark)
		}
		done = max(done, end)
	}
	return withoutURLPasswords(out.String() + text[done:])
}

// wordLength is the length below which a secret is replaced only if it is not part of a
// longer word or number.
const wordLength = 12

func alphanumeric(c byte) bool {
	return (c >= '0' && c <= '9') || (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z')
}

// minFragment is the shortest part of a secret that Truncated recognizes.
const minFragment = 4

// Truncated is like Text, but also removes the part of a secret that an ellipsis has cut.
// Do not apply it to text that a reader can choose, who could then guess a secret one
// character at a time.
func (s Secrets) Truncated(content string) string {
	parts := strings.Split(s.Text(content), text.QuoteEllipsis)
	for i := 1; i < len(parts); i++ {
		for _, v := range s.values {
			for n := min(len(v)-1, len(parts[i-1])); n >= minFragment; n-- {
				if rest, ok := strings.CutSuffix(parts[i-1], v[:n]); ok {
					parts[i-1] = rest + Mark
					break
				}
			}
			for n := min(len(v)-1, len(parts[i])); n >= minFragment; n-- {
				if rest, ok := strings.CutPrefix(parts[i], v[len(v)-n:]); ok {
					parts[i] = Mark + rest
					break
				}
			}
		}
	}
	return strings.Join(parts, text.QuoteEllipsis)
}

var (
	// urlPassword extends to the last @, because the passwords of rejected URLs contain
	// characters that should have been escaped.
	urlPassword = regexp.MustCompile(`^[^\s/:\[»]*:([^\s»]+)@`)
	// urlToken is a user name without a password that is long enough to be a token.
	urlToken = regexp.MustCompile(`^([\w.~%+=-]{20,})@`)
	// urlPort is what urlPassword matches in a URL with a port and a later @.
	urlPort = regexp.MustCompile(`^\d{1,5}[/?#,;"')]`)
)

// urlSecrets returns the start and end of each password in the URLs of text.
func urlSecrets(text string) (spans [][2]int) {
	for at := 0; ; {
		n := strings.Index(text[at:], "://")
		if n < 0 {
			return spans
		}
		at += n + len("://")
		// The limit keeps a long text with many URLs from taking quadratic time.
		rest := text[at:min(len(text), at+1024)]
		m := urlPassword.FindStringSubmatchIndex(rest)
		if m == nil || urlPort.MatchString(rest[m[2]:]) {
			m = urlToken.FindStringSubmatchIndex(rest)
		}
		if m != nil {
			spans = append(spans, [2]int{at + m[2], at + m[3]})
			at += m[1]
		}
	}
}

func withoutURLPasswords(text string) string {
	if !strings.Contains(text, "@") {
		return text
	}
	for _, span := range slices.Backward(urlSecrets(text)) {
		text = text[:span[0]] + Mark + text[span[1]:]
	}
	return text
}

// JSON returns a JSON document without secrets in its string values. Unless output is
// set, it also removes the container output that package quote has marked.
func (s Secrets) JSON(document []byte, output bool) []byte {
	if !s.concerns(document, output) {
		return document
	}
	out := make([]byte, 0, len(document))
	for rest := document; ; {
		start := bytes.IndexByte(rest, '"')
		if start < 0 {
			return append(out, rest...)
		}
		end := start + 1
		for ; end < len(rest)-1 && rest[end] != '"'; end++ {
			if rest[end] == '\\' {
				end++
			}
		}
		end = min(end+1, len(rest))
		literal := rest[start:end]
		if isKey := bytes.HasPrefix(rest[end:], []byte(":")); !isKey && s.concerns(literal, output) {
			literal = s.literal(literal, output)
		}
		out = append(append(out, rest[:start]...), literal...)
		rest = rest[end:]
	}
}

// concerns reports whether encoded JSON may contain something to remove.
func (s Secrets) concerns(data []byte, output bool) bool {
	contains := func(text string) bool { return bytes.Contains(data, []byte(text)) }
	return contains(`\`) || (!output && contains(text.QuoteOpen)) || (contains("://") && contains("@")) || s.occurIn(string(data))
}

func (s Secrets) literal(literal []byte, output bool) []byte {
	var content string
	if json.Unmarshal(literal, &content) != nil {
		return literal
	}
	clean := content
	if !output {
		clean = text.StripQuotes(clean)
	}
	if clean = s.Text(clean); clean == content {
		return literal
	}
	// A string always encodes.
	encoded, _ := json.Marshal(clean)
	return encoded
}
