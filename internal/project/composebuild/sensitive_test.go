package composebuild_test

import (
	"cmp"
	"errors"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/internal/project/compose"
	"github.com/supervisord/supervisord/internal/project/composebuild"
)

const (
	pool       = "x-supervisor: {host_pool: {max: 1, hetzner: {token_file: a.key, server_types: cx33, locations: fsn1, network: n}}}"
	privateKey = "-----BEGIN PRIVATE KEY-----\n"
)

type files = map[string]string

func write(t *testing.T, dir string, all files) {
	t.Helper()
	for name, text := range all {
		name = filepath.Join(dir, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(name), 0o755), os.WriteFile(name, []byte(text), 0o600)); err != nil {
			t.Fatal(err)
		}
	}
}

func TestScreen(t *testing.T) {
	for name, tc := range map[string]struct {
		// web has further keys of the service, and top further top-level keys.
		build, web, top string
		files           files
		side, envFile   string
		omitted, warned string
	}{
		"pool token":           {top: pool, omitted: "a.key"},
		"in a side project":    {top: pool, side: "pr-1", omitted: "a.key"},
		"ignored":              {top: pool, files: files{".dockerignore": "*.key"}},
		"own ignore file":      {top: pool, files: files{".dockerignore": "*.key", "Dockerfile.dockerignore": ""}, omitted: "a.key"},
		"outside the context":  {top: pool, build: "src", files: files{"src/Dockerfile": ""}},
		"absent context":       {top: pool, build: "src"},
		"copied by name":       {top: pool, files: files{"Dockerfile": `COPY ["./a.key", "/"]`}, warned: "a.key"},
		"copied by pattern":    {top: pool, files: files{"Dockerfile": "COPY *.key /"}, warned: "a.key"},
		"in a comment":         {top: pool, files: files{"Dockerfile": "# not a.key\nCOPY * /"}, omitted: "a.key"},
		"included again":       {top: pool, files: files{".dockerignore": "*\n!a.key"}, warned: "a.key"},
		"also a secret":        {top: pool + "\nsecrets: {s: {file: a.key}}", web: "secrets: [s]", warned: "a.key"},
		"backup key":           {top: "x-supervisor: {backup: {age_identity_file: a.key}}", omitted: "a.key"},
		"keys in .env":         {top: "x-supervisor: {backup: {s3: {credentials_file: .env}}}", files: files{".env": "A=b"}, warned: ".env"},
		"only an exception":    {top: pool, files: files{".dockerignore": "!a.key"}, warned: "a.key"},
		"users":                {web: "x-ingress: {port: 80, hosts: [_], basic_auth: users}", files: files{"users": "a:$apr1$b$c\n"}, omitted: "users"},
		"build secret":         {top: "secrets: {s: {file: a.key}}", build: "{context: ., secrets: [s]}", warned: "a.key"},
		"env file":             {web: "env_file: [{path: web.env}]", files: files{"web.env": "A=b"}, warned: "web.env"},
		"absent env file":      {web: "env_file: [{path: web.env, required: false}]"},
		"settings in .env":     {files: files{".env": "TAG=1\nKEYBOARD=us\nPASSWORD=\n# TOKEN=a\nURL=http://db:80/a@b"}},
		"password in .env":     {files: files{".env": "TAG=1\nDB_PASSWORD=a"}, warned: ".env"},
		"URL in .env":          {files: files{".env": "DB=postgres://a:b@db/c"}, warned: ".env"},
		"secret from .env":     {top: "secrets: {s: {environment: NPM}}", files: files{".env": "NPM=a"}, warned: ".env"},
		"replaced .env":        {side: "pr-1", envFile: "b.env", files: files{".env": "API_KEY=a", "b.env": "API_KEY=b"}, omitted: ".env", warned: "b.env"},
		"production's by name": {side: "pr-1", files: files{".env": "API_KEY=a", "Dockerfile": "COPY .env /"}, omitted: ".env"},
		"production's secret":  {side: "pr-1", top: "secrets: {s: {file: a.key}}", web: "secrets: [s]", omitted: "a.key"},
		"other env files":      {side: "pr-1", files: files{".env.staging": "API_KEY=a", ".env.example": "API_KEY=x", ".env.test": "A=b"}, omitted: ".env.staging"},
		"a preview's settings": {side: "pr-1", files: files{".env": "TAG=1"}},
		"mounted key":          {web: "volumes: ['./k:/k:ro', './a.key:/a:ro']", files: files{"k": privateKey}, warned: "k"},
		"key in a directory":   {web: "volumes: ['./t:/t:ro']", files: files{"t/k.pem": privateKey, "t/c.pem": ""}, warned: "t/k.pem"},
		"ignored with its dir": {web: "volumes: ['./tls:/tls:ro']", files: files{"tls/k.pem": privateKey, ".dockerignore": "tls"}},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			all := files{"a.key": "token", "Dockerfile": "FROM scratch\nCOPY . .\n"}
			all["compose.yml"] = "name: shop\nservices:\n  web:\n    build: " + cmp.Or(tc.build, ".") + "\n    " + tc.web + "\n" + tc.top
			maps.Copy(all, tc.files)
			write(t, dir, all)
			o := compose.Options{Side: compose.Side{Name: tc.side}}
			if tc.envFile != "" {
				o.DotEnv = filepath.Join(dir, tc.envFile)
			}
			builds, err := compose.LoadBuilds(t.Context(), filepath.Join(dir, "compose.yml"), o)
			if err != nil {
				t.Fatal(err)
			}
			omit, warning, err := composebuild.Screen(builds[0])
			if err != nil || strings.Join(omit, ", ") != tc.omitted || (warning == nil) != (tc.warned == "") {
				t.Fatalf("omitted %q, want %q; got the warning %v, want one for %q: %v", omit, tc.omitted, warning, tc.warned, err)
			}
			if warning != nil && (warning.Line != 4 || !strings.HasSuffix(warning.Text, ".dockerignore in "+dir+": "+tc.warned)) {
				t.Errorf("got the warning %v, want one for %q", warning, tc.warned)
			}
		})
	}
}

func TestLinkedSecretOfTwoBuildsGetsOneWarning(t *testing.T) {
	dir := t.TempDir()
	write(t, dir, files{"src/key": "a", "compose.yml": "name: shop\nservices: {a: {build: src}, b: {build: src}}\nsecrets: {s: {file: link}}"})
	if err := os.Symlink("src/key", filepath.Join(dir, "link")); err != nil {
		t.Fatal(err)
	}
	project, err := compose.Load(t.Context(), filepath.Join(dir, "compose.yml"), compose.Options{})
	if err != nil {
		t.Fatal(err)
	}
	if got := composebuild.Warnings(project.Builds); len(got) != 1 || !strings.HasSuffix(got[0].Text, ": key") {
		t.Errorf("got %v, want one warning", got)
	}
}

func TestExamplesKeepTheirPasswordsOutOfBuilds(t *testing.T) {
	for _, name := range []string{"django", "express", "wordpress"} {
		dir := t.TempDir()
		if err := os.CopyFS(dir, os.DirFS("../../../examples/"+name)); err != nil {
			t.Fatal(err)
		}
		write(t, dir, files{".env": "DB_PASSWORD=a\nDB_ROOT_PASSWORD=b\n"})
		builds, err := compose.LoadBuilds(t.Context(), filepath.Join(dir, "docker-compose.yml"), compose.Options{})
		if got := composebuild.Warnings(builds); err != nil || len(builds) == 0 || len(got) > 0 {
			t.Errorf("%s: got %d builds, the warnings %v and the error %v", name, len(builds), got, err)
		}
	}
}
