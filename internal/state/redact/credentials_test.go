package redact

import (
	"slices"
	"strings"
	"testing"
)

func TestCredentialsAreNotSettings(t *testing.T) {
	for _, setting := range []string{
		"AUTH_URL=https://auth.example.com/realms/shop", "OAUTH_TOKEN_ENDPOINT=https://example.com/oauth2/token",
		"SECRET_STORE=vault://vault:8200", "DATABASE_DSN=postgres://app:secret@db/app", "AUTH_PROVIDERS=google,github",
		"PASSWORD_HASHER=argon2id", "ACCESS_TOKEN_LIFETIME=15minutes", "TOKEN_EXPIRES_IN=86400s", "AUTH_EMAIL=ops@example.com",
		"API_KEY_HEADER=X-Api-Key", "STRIPE_PUBLISHABLE_KEY=pk_test_0123456789abcdefgh", "NEXT_PUBLIC_MAPS_KEY=maps-0123",
		"TLS_KEY=./certs/site.key", "TLS_KEY=certs/site-key.pem", "JWT_KEY=/run/secrets/jwt", "COMMIT=0123456789abcdef0123",
	} {
		name, value, _ := strings.Cut(setting, "=")
		if got := Credentials(name, value); len(got) > 0 {
			t.Errorf("%s has the credentials %q", setting, got)
		}
	}
}

func TestCredentialsAreEntireValues(t *testing.T) {
	for name, value := range map[string]string{
		"AWS_SECRET_ACCESS_KEY": "/JalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY",
		"SLACK_WEBHOOK_URL":     "https://hooks.example.com/services/T0/B0/x7Kq2mPw9sLr4vNz8tYc",
		"SSH_KEY":               "-----BEGIN OPENSSH PRIVATE KEY-----\nthe0same0in0all0keys\nrandom\n-----END OPENSSH PRIVATE KEY-----",
		"GOOGLE_CREDENTIALS":    `{"type":"service_account","private_key":"` + strings.Repeat("k", 1700) + `"}`,
		"PUBLIC_API_SECRET":     "still-a-secret",
	} {
		if got := Credentials(name, value); !slices.Equal(got, []string{value}) {
			t.Errorf("%s has %d credentials, want only its value", name, len(got))
		}
	}
	if got := Credentials("DB", "postgres://app:p%40ssword@db/app"); !slices.Contains(got, "p@ssword") {
		t.Errorf("a URL has the credentials %q", got)
	}
}
