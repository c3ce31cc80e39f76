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
	// passwordName matches the names whose value is a password, whatever its form.
	passwordName = regexp.MustCompile(`(?i)(passw(or)?d|(^|_)(pass|pwd?|secret|secret_key))$`)
	flagValue    = regexp.MustCompile(`(?i)^(true|false|yes|no|on|off|enabled|disabled|required|optional|none|null|\d?)$`)
	// identifierName matches the names whose value looks random, but only identifies something.
	identifierName = regexp.MustCompile(`(?i)(commit|sha\d*|hash|rev|revision|version|tag|digest|image|release|build|ref|(^|_)(s?id|pk|arn))$`)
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

// WeakPasswords returns the passwords in a variable that Credentials ignores, because they are short or plain words.
func WeakPasswords(name, value string) []string {
	value = strings.TrimSpace(value)
	found, _ := passwordsIn(value)
	if passwordName.MatchString(name) && !publicName.MatchString(name) && !flagValue.MatchString(value) {
		found = append(found, value)
	}
	return slices.DeleteFunc(found, func(password string) bool { return !isOrdinary(password) })
}

// LooksGenerated reports whether a variable may be a key although its name does not say so.
func LooksGenerated(name, value string) bool {
	public := publicName.MatchString(name) || settingName.MatchString(name) || identifierName.MatchString(name)
	return !public && !strings.ContainsAny(value, " \n") && !isLocation(value) && len(generated(value)) > 0
}

// isLocation reports whether a value is a path, or a URL without a token in its path or query.
func isLocation(value string) bool {
	if origin := urlOrigin.FindString(value); origin != "" {
		return len(generated(value[len(origin):])) == 0
	}
	return filePath.MatchString(value) && (!base64Key.MatchString(value) || value == strings.ToLower(value))
}
