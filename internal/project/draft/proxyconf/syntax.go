package proxyconf

import (
	"regexp"
	"strings"
)

// directive is a statement of nginx or Caddy, with its optional block.
type directive struct {
	name  string
	args  []string
	block []directive
}

func (d directive) arg(i int) string {
	if i < 0 || i >= len(d.args) {
		return ""
	}
	return d.args[i]
}

func (d directive) String() string { return strings.Join(append([]string{d.name}, d.args...), " ") }

// maxDepth limits the nesting of blocks.
const maxDepth = 32

var (
	nginxToken = regexp.MustCompile(`#.*|"(?:[^"\\]|\\.)*"|'(?:[^'\\]|\\.)*'|[;{}]|(?:\$\{\w+\}|[^\s;{}])+`)
	caddyToken = regexp.MustCompile(`#.*|"(?:[^"\\]|\\.)*"|\n|\S+`)
)

// parser reads directives that end with the token end or with a block.
type parser struct {
	tokens []string
	end    string
}

func (p *parser) block(depth int) []directive {
	var out []directive
	var words []string
	finish := func(block []directive) {
		if len(words) > 0 {
			out = append(out, directive{words[0], words[1:], block})
		} else if block != nil {
			out = append(out, directive{block: block})
		}
		words = nil
	}
	for len(p.tokens) > 0 {
		token := p.tokens[0]
		p.tokens = p.tokens[1:]
		switch {
		case token[0] == '#':
		case token == p.end:
			finish(nil)
		case token == "{" && depth < maxDepth:
			finish(p.block(depth + 1))
		case token == "}" && depth > 0:
			finish(nil)
			return out
		case len(token) > 1 && (token[0] == '"' || token[0] == '\''):
			words = append(words, token[1:len(token)-1])
		default:
			words = append(words, token)
		}
	}
	finish(nil)
	return out
}

// walk calls visit for each directive at any depth.
func walk(list []directive, visit func(directive)) {
	for _, d := range list {
		visit(d)
		walk(d.block, visit)
	}
}

var placeholder = regexp.MustCompile(`\$\{(\w+)\}|\{\$(\w+)(?::([^}\s]*))?\}|\{env\.(\w+)\}`)

// expand replaces the variables of nginx's templates and of Caddy. It leaves a
// variable alone if its value is too long for a hostname.
func expand(text string, env map[string]string) string {
	return placeholder.ReplaceAllStringFunc(text, func(use string) string {
		m := placeholder.FindStringSubmatch(use)
		if value, ok := env[m[1]+m[2]+m[4]]; ok && len(value) <= 255 {
			return value
		}
		if m[3] != "" {
			return m[3]
		}
		return use
	})
}
