package resolve_test

import (
	"strings"
	"testing"
)

func TestProductionSecretsAreFoundInEveryForm(t *testing.T) {
	const password = "DB_PASSWORD=password-of-shop"
	for name, test := range map[string]struct {
		keys, top  string
		main, side map[string]string
		want       string
	}{
		"a name that shows no secret": {
			keys: "env_file: .env", want: "LEGACY",
			main: map[string]string{".env": password}, side: map[string]string{".env": "LEGACY=password-of-shop"},
		},
		"a variable that becomes a password": {
			keys: `environment: {DB_PASSWORD: "${DB}"}`, main: map[string]string{".env": "DB=password-of-shop"}, want: "DB",
		},
		"a secret from a variable": {
			keys: "secrets: [license]", top: "secrets: {license: {environment: LICENSE}}",
			main: map[string]string{".env": "LICENSE=license-of-shop"}, want: "LICENSE",
		},
		"a mounted env file": {
			keys: `volumes: ["./api/.env:/app/.env:ro"]`, main: map[string]string{"api/.env": password}, want: "DB_PASSWORD",
		},
		"a key that is mounted writable": {
			keys: `volumes: ["./master.key:/master.key"]`, main: map[string]string{"master.key": "key-of-shop"}, want: "master.key",
		},
		"a key that was saved on Windows": {
			keys: `volumes: ["./a.key:/a.key:ro"]`, want: "a.key",
			main: map[string]string{"a.key": "key-of\nshop\n"}, side: map[string]string{"a.key": "\ufeffkey-of\r\nshop\r\n"},
		},
		"a public key": {
			keys: `volumes: ["./repo.key:/repo.key:ro"]`, main: map[string]string{"repo.key": "-----BEGIN PGP PUBLIC KEY BLOCK-----"},
		},
		"a plain word in a secret": {
			keys: "env_file: .env, secrets: [user]", top: "secrets: {user: {file: ./user}}",
			main: map[string]string{".env": "ENGINE=postgres", "user": "postgres"},
			side: map[string]string{".env": "ENGINE=postgres", "user": "preview"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			if test.side == nil {
				test.side = test.main
			}
			file := "name: shop\n" + webWith(test.keys) + "\n" + test.top
			test.main[composeFile], test.side[composeFile] = file, file
			_, err := withMain(t, test.main).releases.In(preview(false)).Deploy(t.Context(), newDirectory(t, test.side).request())
			if test.want == "" && err != nil {
				t.Errorf("got %v, want no error", err)
			} else if test.want != "" && (err == nil || !strings.HasSuffix(err.Error(), "main project: "+test.want)) {
				t.Errorf("got %v, want a rejection of %s", err, test.want)
			}
		})
	}
}
