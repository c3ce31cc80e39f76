package nginx

import (
	"strings"
	"testing"
)

func TestTokensSkipLuaBlocks(t *testing.T) {
	for _, code := range []string{"", "a = { #b }", "-- it's {\n", `f("}\"", '{')`, "--[[\n}]] a = [=[ ]] } ]=]"} {
		var words []string
		for word := range tokens("set_by_lua_block $a {" + code + "} events { b; }") {
			words = append(words, word)
		}
		if got := strings.Join(words, " "); got != "set_by_lua_block $a { } events { b ; }" {
			t.Errorf("%q: got %s", code, got)
		}
	}
}
