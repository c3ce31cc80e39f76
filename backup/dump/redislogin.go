package dump

import (
	"path"
	"regexp"
	"strings"
)

// redisEnv sets up the login for every script. The official image has no password
// variable, so it looks everywhere the server may have read one: the command line,
// the variables of the Bitnami and redis-stack images, and the configuration file.
const redisEnv = secret + `
set -u
flag_password() { while [ $# -gt 1 ]; do [ "$1" != --requirepass ] || { printf %s "$2"; return; }; shift; done; }
file_password() {
	for conf in "${SVD_CONFIG:-}" /usr/local/etc/redis/redis.conf /etc/redis/redis.conf /redis-stack.conf; do
		[ -f "$conf" ] && [ -r "$conf" ] || continue
		found=
		while read -r key value || [ -n "$key" ]; do
			[ "$key" != requirepass ] || found=$value
		done <"$conf"
		case $found in \"*\"|\'*\') found=${found#?}; found=${found%?};; esac
		[ -z "$found" ] || { printf %s "$found"; return; }
	done
}
auth=${SVD_PASSWORD:-$(set +u; eval "${SVD_PASSWORD_SCRIPT:-}" </dev/null)}
auth=${auth:-${REDISCLI_AUTH:-$(set -f; flag_password ${REDIS_ARGS:-} ${REDIS_EXTRA_FLAGS:-} ${VALKEY_EXTRA_FLAGS:-})}}
auth=${auth:-$(first ${SVD_VARIABLE:-} REDIS_PASSWORD VALKEY_PASSWORD)}
auth=${auth:-$(file_password)}
program=redis-cli; command -v valkey-cli >/dev/null 2>&1 && program=valkey-cli
server=redis-server; command -v valkey-server >/dev/null 2>&1 && server=valkey-server
port=${SVD_PORT:-$(first REDIS_PORT_NUMBER VALKEY_PORT_NUMBER)}
client="$program ${SVD_HOST:+-h $SVD_HOST} ${port:+-p $port} ${SVD_USER:+--user $SVD_USER}"
unset REDISCLI_AUTH
# The official image ignores REDIS_PASSWORD, and a server without a password rejects one.
if [ -n "$auth" ] && { [ -n "${SVD_HOST:-}" ] || [ "$($client PING 2>/dev/null </dev/null)" != PONG ]; }; then
	export REDISCLI_AUTH="$auth"
fi
`

// passwordOf finds the value of --requirepass in a container's command. If a shell
// expands that value, it returns a script that prints the value in the container.
func passwordOf(command []string) (password, script string) {
	words, shell := commandWords(command)
	var assignments strings.Builder
	for i, w := range words {
		if shell && assignment.MatchString(w) {
			assignments.WriteString(w + "\n")
		}
		if value, ok := strings.CutPrefix(w, "--requirepass "); ok && !shell {
			return strings.Trim(value, `"'`), ""
		}
		if w != "--requirepass" || i+1 == len(words) {
			continue
		}
		if !shell {
			return words[i+1], ""
		}
		return "", assignments.String() + "value=" + words[i+1] + "\nprintf %s \"$value\""
	}
	return "", ""
}

var (
	assignment  = regexp.MustCompile(`^[A-Za-z_][A-Za-z0-9_]*=`)
	scriptFlags = regexp.MustCompile(`^-[a-z]*c[a-z]*$`)
)

// configOf returns the configuration file in a redis-server command line.
func configOf(command []string) string {
	words, _ := commandWords(command)
	for _, w := range words {
		if w = strings.Trim(w, `"'`); strings.HasSuffix(w, ".conf") {
			return w
		}
	}
	return ""
}

// commandWords returns the words of a command. If the command runs a shell script, it
// returns the script's words with their quotes, and shell is true.
func commandWords(command []string) (words []string, shell bool) {
	if len(command) == 1 {
		return shellWords(command[0]), true
	}
	inShell := false
	for i, w := range command {
		if inShell && scriptFlags.MatchString(w) && i+1 < len(command) {
			return shellWords(command[i+1]), true
		}
		inShell = strings.HasSuffix(path.Base(w), "sh") || (inShell && strings.HasPrefix(w, "-"))
	}
	return command, false
}

// shellWords splits a script at unquoted blanks and operators. It keeps quotes and
// expansions intact, and drops comments.
func shellWords(script string) (words []string) {
	for script != "" {
		switch {
		case strings.HasPrefix(script, "\\\n"):
			script = script[2:]
		case strings.IndexByte(shellSeparators, script[0]) >= 0:
			script = script[1:]
		case script[0] == '#':
			_, script, _ = strings.Cut(script, "\n")
		default:
			n := scanUntil(script, shellSeparators, false)
			words = append(words, script[:n])
			script = script[n:]
		}
	}
	return words
}

const shellSeparators = " \t\n;&|()<>"

// scanUntil returns the index of the first byte of stops in s that is not escaped, quoted
// or part of an expansion, or len(s). If quoted is set, s starts inside double quotes.
func scanUntil(s, stops string, quoted bool) int {
	for i := 0; i < len(s); i++ {
		switch c := s[i]; {
		case strings.IndexByte(stops, c) >= 0:
			return i
		case c == '\\':
			i++
		case c == '\'' && !quoted:
			text, _, _ := strings.Cut(s[i+1:], "'")
			i += 1 + len(text)
		case c == '"', c == '`':
			i += 1 + scanUntil(s[i+1:], string(c), c == '"')
		case strings.HasPrefix(s[i:], "$("):
			i += 2 + scanUntil(s[i+2:], ")", false)
		case strings.HasPrefix(s[i:], "${"):
			i += 2 + scanUntil(s[i+2:], "}", quoted)
		}
	}
	return len(s)
}
