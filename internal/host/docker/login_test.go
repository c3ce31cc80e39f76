package docker

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/registry"
)

func TestCredentialsAreThoseOfDockerLogin(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("DOCKER_CONFIG", dir)
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
	if login, err := credentials("acme/web:1"); login != "" || err != nil {
		t.Errorf("without a file: %q, %v", login, err)
	}
	files := map[string]string{
		// "ann:secret"
		"config.json": `{"auths": {"https://index.docker.io/v1/": {"auth": "YW5uOnNlY3JldA=="}, "registry.example:5000": {"identitytoken": "t"}},
			"credHelpers": {"helped.example": "test", "broken.example": "bad"}}`,
		"docker-credential-bad": "#!/bin/sh\necho the keychain is locked\nexit 1\n",
		"docker-credential-test": `#!/bin/sh
read host
echo "{\"ServerURL\": \"$host\", \"Username\": \"bob\", \"Secret\": \"for $host\"}"
`,
	}
	for name, text := range files {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	for image, want := range map[string]registry.AuthConfig{
		"web":                            {Username: "ann", Password: "secret", ServerAddress: "https://index.docker.io/v1/"},
		"acme/web:1":                     {Username: "ann", Password: "secret", ServerAddress: "https://index.docker.io/v1/"},
		"registry.example:5000/acme/web": {IdentityToken: "t", ServerAddress: "registry.example:5000"},
		"helped.example/web@sha256:00":   {Username: "bob", Password: "for helped.example", ServerAddress: "helped.example"},
		"other.example/web:1":            {},
		"localhost/web":                  {},
	} {
		login, err := credentials(image)
		if err != nil {
			t.Errorf("%s: %v", image, err)
			continue
		}
		got := registry.AuthConfig{}
		if login != "" {
			decoded, err := registry.DecodeAuthConfig(login)
			if err != nil {
				t.Fatal(err)
			}
			got = *decoded
		}
		if got != want {
			t.Errorf("%s: %+v, want %+v", image, got, want)
		}
	}
	if _, err := credentials("broken.example/web"); err == nil || !strings.Contains(err.Error(), "the keychain is locked") {
		t.Errorf("a helper that fails: %v", err)
	}
}
