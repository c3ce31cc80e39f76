package redact

import (
	"regexp"
	"slices"
	"strings"
)

var (
	// publicName matches the names that mention a secret, but whose value is a setting or is published.
	publicName = regexp.MustCompile(`(?i)^(next|nuxt|expo)_public_|(public|publishable)_?key$|` +
		`[_.-](algorithm|hasher|backends?|providers?|driver|strategy|header|issuer|audience|scopes?|email|region|` +
		`expiry|expires|expires_in|expiration|lifetime|timeout|max_age)$`)
	filePath = regexp.MustCompile(`^(\.{0,2}|~)/|^[\w./-]+\.(pem|key|crt|json|p8|p12)$`)
	// base64Key matches a generated key, which may start with a slash.
	base64Key = regexp.MustCompile(`^[A-Za-z0-9+/]{22,}={0,2}$`)
	urlOrigin = regexp.MustCompile(`^[\w+.-]+://[^/?]*`)
)

// Credentials returns the passwords, keys and tokens in a variable. Unlike Of, it ignores values that
// only look random, such as a commit hash, so it suits decisions that reject something. It returns no parts of
// a key, because different keys have lines in common.
func Credentials(name, value string) []string {
	value = strings.TrimSpace(value)
	found, _ := passwordsIn(value)
	// The passwords identify a connection string better than its name does.
	if len(found) == 0 && namesSecret(name) && !publicName.MatchString(name) && !isLocation(value) {
		found = []string{value}
	}
	return slices.Compact(slices.DeleteFunc(found, isOrdinary))
}

// isLocation reports whether a value is a path, or a URL without a token in its path or query.
func isLocation(value string) bool {
	if origin := urlOrigin.FindString(value); origin != "" {
		return len(generated(value[len(origin):])) == 0
	}
	return filePath.MatchString(value) && (!base64Key.MatchString(value) || value == strings.ToLower(value))
}
