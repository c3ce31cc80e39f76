package redact

import (
	"regexp"
	"slices"
	"strings"

	"github.com/supervisord/supervisord/internal/base/text"
)

// maxOutput is the length of a program's output in an event, in bytes.
const maxOutput = 400

const credentialName = `(?:pass|pwd|secret|token|auth|key)\w*`

var (
	credentialVariable = regexp.MustCompile(`(?is)^\w*` + credentialName + `=(.{4,})$`)
	credentialArgument = regexp.MustCompile(`(?i)` + credentialName + `[= ]["']?([^\s"']{4,})`)
	fileVariable       = regexp.MustCompile(`^\w+_FILE=\S*$`)
	// printedPassword matches the lines in which servers and entrypoints print passwords.
	printedPassword = regexp.MustCompile(`(?i)(root password:|requirepass|masterauth|identified by|password ').*`)
)

// Output returns the end of a program's output as one line without credentials. Settings
// are the program's variables and arguments. Unlike Secrets, which applies to every message,
// Output also removes short passwords and ordinary words.
func Output(output string, settings []string) string {
	settings = slices.DeleteFunc(slices.Clone(settings), fileVariable.MatchString)
	found := credentialArgument.FindAllStringSubmatch(strings.Join(settings, " "), -1)
	for _, setting := range settings {
		found = append(found, credentialVariable.FindAllStringSubmatch(setting, 1)...)
	}
	var credentials []string
	for _, match := range found {
		credentials = append(credentials, match[1])
	}
	output = Values(output, credentials)
	output = printedPassword.ReplaceAllString(withoutURLPasswords(output), "$1 "+Mark)
	return text.Tail(text.Line(output), maxOutput)
}

// Values replaces the given secrets in text, even if they are ordinary words. It ignores
// secrets of fewer than four bytes.
func Values(text string, secrets []string) string {
	const minLength = 4
	// One secret may be part of a longer one.
	longestFirst := func(a, b string) int { return len(b) - len(a) }
	for _, secret := range slices.SortedFunc(slices.Values(secrets), longestFirst) {
		if len(secret) >= minLength {
			text = strings.ReplaceAll(text, secret, Mark)
		}
	}
	return text
}
