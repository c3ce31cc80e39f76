package redact

import "testing"

func TestOutputHasNoCredentials(t *testing.T) {
	settings := []string{
		"POSTGRES_PASSWORD=hunter2", "MYSQL_PASSWORD_FILE=/run/pw", "USER=login", "PASSPHRASE=hunter2 and more",
		"dump", "--token", "abcd",
	}
	for output, want := range map[string]string{
		"GENERATED ROOT PASSWORD: r4ndom\nready": "GENERATED ROOT PASSWORD: [redacted] ready",
		">>> 'requirepass \"a b\" c'":            ">>> 'requirepass [redacted]",
		"login with hunter2 failed":              "login with [redacted] failed",
		"tried hunter2 and more, then abcd":      "tried [redacted], then [redacted]",
		"cannot reach postgres://app:pw@db/app":  "cannot reach postgres://app:[redacted]@db/app",
		"cannot read /run/pw\n":                  "cannot read /run/pw",
	} {
		if got := Output(output, settings); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
