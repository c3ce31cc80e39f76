package nginx

import (
	"iter"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// statement holds the words of an nginx directive, without its block.
type statement []string

// maxIncludeDepth is the maximum include depth.
const maxIncludeDepth = 8

// inHTTP yields the directives directly in the http block of a file,
// including those from included files. Files under the directory without are
// skipped, unless it is "". It only inspects the configuration and leaves
// validation to nginx, so it skips anything unreadable.
func inHTTP(file, without string) iter.Seq[statement] { return inBlock(file, without, "http") }

// inBlock is inHTTP for the block at a path, or for the top level if the path is empty.
func inBlock(file, without string, path ...string) iter.Seq[statement] {
	return func(yield func(statement) bool) {
		w := walker{root: filepath.Dir(file), without: without, path: path, yield: yield}
		w.walk(file, nil, maxIncludeDepth)
	}
}

type walker struct {
	root, without string
	path          []string
	yield         func(statement) bool
}

// walk yields the directives of file and returns false if iteration should
// stop. blocks lists the blocks that enclose the file.
func (w walker) walk(file string, blocks []string, depth int) bool {
	text, err := os.ReadFile(file)
	if err != nil || depth == 0 || (w.without != "" && strings.HasPrefix(file, w.without+"/")) {
		return true
	}
	outer := len(blocks)
	blocks = slices.Clone(blocks)
	var words statement
	for word, plain := range tokens(string(text)) {
		switch {
		case plain && word == "{":
			if slices.Equal(blocks, w.path) && len(words) > 0 && !w.yield(words) {
				return false
			}
			blocks = append(blocks, strings.Join(words, " "))
			words = nil
		case plain && word == "}":
			if words = nil; len(blocks) > outer {
				blocks = blocks[:len(blocks)-1]
			}
		case !plain || word != ";":
			words = append(words, word)
		default:
			if !w.directive(words, blocks, depth) {
				return false
			}
			words = nil
		}
	}
	return true
}

// directive yields a directive that ends with a semicolon, or follows it if it is an include.
// It returns false if iteration should stop.
func (w walker) directive(words statement, blocks []string, depth int) bool {
	here := slices.Equal(blocks, w.path)
	leadsHere := len(blocks) < len(w.path) && slices.Equal(blocks, w.path[:len(blocks)])
	isInclude := len(words) == 2 && words[0] == "include"
	if isInclude && (here || leadsHere) {
		for _, included := range matches(w.root, words[1]) {
			if !w.walk(included, blocks, depth-1) {
				return false
			}
		}
		return true
	}
	return !here || len(words) == 0 || w.yield(words)
}

// matches returns the files that an include pattern matches. Relative paths are
// resolved against the main file's directory.
func matches(root, pattern string) []string {
	if !filepath.IsAbs(pattern) {
		pattern = filepath.Join(root, pattern)
	}
	files, err := filepath.Glob(pattern)
	if err != nil {
		return nil
	}
	return files
}

// tokens yields the words of a configuration without quotes and comments. The
// second value is true for unquoted words, for which "{", "}" and ";" are
// syntax. Lua blocks appear empty.
func tokens(text string) iter.Seq2[string, bool] {
	return func(yield func(string, bool) bool) {
		lua := false
		for text = strings.TrimLeft(text, " \t\r\n"); text != ""; text = strings.TrimLeft(text, " \t\r\n") {
			switch c := text[0]; c {
			case '#':
				_, text, _ = strings.Cut(text, "\n")
			case '{', '}', ';':
				if text = text[1:]; lua && c == '{' {
					text = skipLua(text)
				}
				lua = false
				if !yield(string(c), true) {
					return
				}
			case '"', '\'':
				word, rest := quoted(text[1:], c)
				if text = rest; !yield(word, false) {
					return
				}
			default:
				word := text[:endOfWord(text)]
				lua = lua || strings.HasSuffix(word, "_by_lua_block")
				if text = text[len(word):]; !yield(word, true) {
					return
				}
			}
		}
	}
}

// luaLongBracket matches the start of a long string or comment.
var luaLongBracket = regexp.MustCompile(`^(?:--)?\[(=*)\[`)

// skipLua returns the text from the brace that closes a Lua block. Lua has its own
// strings and comments, and "#" is an operator.
func skipLua(text string) string {
	for depth := 0; text != ""; {
		long := luaLongBracket.FindStringSubmatch(text)
		switch c := text[0]; {
		case long != nil:
			_, text, _ = strings.Cut(text, "]"+long[1]+"]")
		case strings.HasPrefix(text, "--"):
			_, text, _ = strings.Cut(text, "\n")
		case c == '"' || c == '\'':
			_, text = quoted(text[1:], c)
		case c == '}' && depth == 0:
			return text
		case c == '}':
			depth = depth - 1
			text = text[1:]
		case c == '{':
			depth = depth + 1
			text = text[1:]
		default:
			text = text[1:]
		}
		text = strings.TrimLeftFunc(text, func(r rune) bool { return !strings.ContainsRune(`[-"'{}`, r) })
	}
	return ""
}

// endOfWord returns the end of an unquoted word. Braces after a "$" are part of
// the word.
func endOfWord(text string) int {
	for n := range len(text) {
		switch text[n] {
		case ' ', '\t', '\r', '\n', ';':
			return n
		case '{':
			if n == 0 || text[n-1] != '$' {
				return n
			}
		case '}':
			if !strings.Contains(text[:n], "${") {
				return n
			}
		}
	}
	return len(text)
}

// quoted reads up to the closing quotation mark.
func quoted(text string, mark byte) (word, rest string) {
	var b strings.Builder
	for n := 0; n < len(text); n++ {
		switch {
		case text[n] == '\\' && n+1 < len(text):
			n++
			b.WriteByte(text[n])
		case text[n] == mark:
			return b.String(), text[n+1:]
		default:
			b.WriteByte(text[n])
		}
	}
	return b.String(), ""
}
