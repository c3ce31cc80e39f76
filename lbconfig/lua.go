package lbconfig

import (
	"fmt"
	"strings"
)

// luaPiece is the size at which a module's source is split. nginx's parser may have only a third of its
// buffer of 4 KiB filled when a string starts, and rejects a string that does not end in there.
const luaPiece = 1000

// luaModules lists the modules that every configuration with Lua has.
func luaModules() []string {
	return []string{
		"balancer", "attempts", "avoid", "downloads", "gauge", "groups", "inflight", "native", "overload", "queue",
		"sleep", "strikes", "substitutes",
	}
}

// lua returns the statement that registers a Lua module. The module is compiled from a string, so that
// an error names its file and line.
func lua(name string) (string, error) {
	source, err := templateFiles.ReadFile("templates/" + name + ".lua")
	if err != nil {
		return "", err
	}
	module := "supervisord_" + name
	if name == "balancer" {
		module = "supervisord"
	}
	var b strings.Builder
	// Lua skips the newline that follows an opening bracket.
	fmt.Fprintf(&b, "package.preload[%q] = assert(loadstring([==[\n", module)
	size := 0
	for line := range strings.Lines(string(source)) {
		if size += len(line); size > luaPiece {
			b.WriteString("]==] .. [==[\n")
			size = len(line)
		}
		b.WriteString(line)
	}
	fmt.Fprintf(&b, "]==], %q))", "@"+name+".lua")
	return b.String(), nil
}
