package traffic

import (
	"bytes"
	"strings"
)

// This file groups HTTP requests into routes such as "GET /items/:id".
//
// A path can hold a secret, even one that looks like a word. A route is therefore only for those who
// may read logs, until it has passed through [Redact].

const (
	id, hidden = ":id", "*"
	// maxDepth is the number of segments in a route, and maxName the length of each.
	maxDepth, maxName = 6, 32
)

// AppendRoute appends the route of a request to dst. It drops the query and empty segments, and collapses
// IDs, tokens and slugs. The result is short and printable for any input.
func AppendRoute(dst, method, uri []byte) []byte {
	switch string(method) {
	case "GET", "HEAD", "POST", "PUT", "PATCH", "DELETE", "OPTIONS":
		dst = append(dst, method...)
	default:
		dst = append(dst, "OTHER"...)
	}
	dst = append(dst, ' ')
	path, _, _ := bytes.Cut(uri, []byte("?"))
	depth := 0
	for len(path) > 0 {
		var segment []byte
		if segment, path, _ = bytes.Cut(path, []byte("/")); len(segment) == 0 {
			continue
		}
		dst = append(dst, '/')
		depth++
		switch {
		case depth > maxDepth:
			return append(dst, hidden...)
		case isName(segment):
			dst = append(dst, segment...)
		default:
			dst = append(dst, id...)
		}
	}
	if depth == 0 {
		dst = append(dst, '/')
	}
	return dst
}

// isName reports whether a segment looks like a programmer's choice: up to four words, each of
// which may end in a digit, as in "v2" and "oauth2".
func isName(segment []byte) bool {
	if len(segment) > maxName {
		return false
	}
	words := 1
	for n, c := range segment {
		switch {
		case c >= 'a' && c <= 'z':
		case isSeparator(rune(c)), c >= 'A' && c <= 'Z':
			words++
		case c >= '0' && c <= '9':
			followsLetter := n > 0 && segment[n-1] >= 'a'
			endsWord := n == len(segment)-1 || isSeparator(rune(segment[n+1]))
			if !followsLetter || !endsWord {
				return false
			}
		default:
			return false
		}
	}
	return words <= 4
}

func isSeparator(c rune) bool { return c == '-' || c == '_' || c == '.' }

// RedactRoute replaces each segment of a route with "*" unless it consists of words that are common in paths.
func RedactRoute(route string) string {
	segments := strings.Split(route, "/")
	for n := 1; n < len(segments); n++ {
		for word := range strings.FieldsFuncSeq(strings.ToLower(segments[n]), isSeparator) {
			if word != id && !isCommon(word) {
				segments[n] = hidden
			}
		}
	}
	return strings.Join(segments, "/")
}
